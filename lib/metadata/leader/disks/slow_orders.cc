#include "lib/metadata/leader/disks/slow_orders.h"

#include <set>

#include "lib/base/reasons.h"
#include "lib/control/released_texts.h"

namespace storpool::metadata {
namespace {

// It has chains, and each of them has all of its mirrors.
bool CanSpare(const State& state, uint32_t disk) {
  bool serves = false;
  for (const auto& [raw, record] : state.chains()) {
    const ChainConfig& named = record.config().named();
    int serving = 0;
    bool here = false;
    for (const ChainMember& member : named.members()) {
      if (member.role() != CHAIN_ROLE_SERVING) continue;
      ++serving;
      here = here || member.disk() == disk;
    }
    if (!here) continue;
    if (!named.opened() || serving < 2 || serving < record.desired_size()) return false;
    serves = true;
  }
  return serves;
}

}  // namespace

void SlowOrders::Heard(uint32_t node, const DiskRoom& room) {
  slow_disks_.Heard(node, state_.FindDisk(room.disk())->disk().device_class(), room,
                    context_.Now());
}

void SlowOrders::Tick(Instant now) {
  std::set<uint32_t> out_on;
  for (const auto& [id, record] : state_.disks()) {
    const Disk& disk = record.disk();
    if (disk.state() == Disk::UP) continue;
    const std::string reason = control::CauseOf(disk).reason();
    if (reason == reasons::kDiskSlow || reason == reasons::kNodeSlow) out_on.insert(disk.node());
  }
  const SlowDisks::Slow slow = slow_disks_.Tick(
      out_on, [this](uint32_t disk) { return CanSpare(state_, disk); }, now);
  if (slow.why.empty()) return;
  const DiskRecord* record = state_.FindDisk(slow.disk);
  if (record == nullptr) return;
  FromMetadata message;
  SlowDisk& order = *message.mutable_slow_disk();
  order.set_disk(slow.disk);
  order.set_incarnation(record->disk().incarnation());
  order.set_reason(slow.why);
  order.set_enough_us(slow.enough_us);
  order.set_measure(slow.measure);
  order.set_of_journal(slow.of_journal);
  context_.peers.Send(PeerKind::kNode, slow.node, message);
}

}  // namespace storpool::metadata
