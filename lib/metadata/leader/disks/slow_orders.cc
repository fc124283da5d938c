#include "lib/metadata/leader/disks/slow_orders.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/control/delays.h"
#include "lib/control/released_texts.h"
#include "lib/metadata/state/chains/maintenance.h"

namespace storpool::metadata {
namespace {

// Only a new stall makes a disk leave, so that one which has returned is not judged by old ones.
constexpr Duration kStallIsNewFor = Duration::Seconds(4);
constexpr Duration kRecallEvery = Duration::Seconds(1);
// An older node that has just reopened the disk would take that order as one to leave.
constexpr uint32_t kRecallLevel = 6;

SlowDisks::Slow OrderForStalls(const Disk& disk, Part part, const Stalls::Recurring& stalls) {
  const bool of_node = part.kind == Part::kNode;
  return {
      .disk = disk.id(),
      .node = disk.node(),
      // Older nodes pass on only the text, whose first words give the cause.
      .why = absl::StrCat(!of_node             ? "it is slow: it"
                          : stalls.did_not_run ? "its node is slow: it"
                                               : "its node is slow: the node or the network to it",
                          " keeps stalling, ", stalls.times,
                          " times within a minute; it returns automatically when that ends",
                          of_node ? "" : ": check the drive and its cable"),
      .enough_us = control::MillisOf(control::kStallProbeLimit) * 1000,
      .measure = of_node ? SlowDisk::NODE_LAG : SlowDisk::WRITES,
      .of_journal = part.kind == Part::kJournal};
}

}  // namespace

bool SlowOrders::CanSpare(uint32_t disk, const std::set<uint32_t>& leaving) {
  if (!min_copies_) min_copies_ = MinCopiesOfTables(state_);
  bool serves = false;
  for (const auto& [raw, record] : state_.chains()) {
    const ChainConfig& named = record.config().named();
    int serving = 0;
    uint32_t staying = 0;
    bool here = false;
    for (const ChainMember& member : named.members()) {
      if (member.role() != CHAIN_ROLE_SERVING) continue;
      ++serving;
      staying += !leaving.contains(member.disk());
      here = here || member.disk() == disk;
    }
    if (!here) continue;
    const uint32_t table = ChainId::FromRaw(static_cast<uint32_t>(raw)).table().value();
    const uint32_t needed = std::max((*min_copies_)[table], 1u);
    if (!named.opened() || staying < needed || serving < record.desired_size()) return false;
    serves = true;
  }
  return serves;
}

bool SlowOrders::IsNeeded(uint32_t disk) {
  if (!min_copies_) min_copies_ = MinCopiesOfTables(state_);
  const auto serves = [this](const ChainMember& member) {
    const DiskRecord* record = state_.FindDisk(member.disk());
    return member.role() == CHAIN_ROLE_SERVING && record != nullptr &&
           record->disk().state() == Disk::UP;
  };
  return std::ranges::any_of(state_.chains(), [&](const auto& entry) {
    const auto& [raw, record] = entry;
    const uint32_t needed = std::max((*min_copies_)[static_cast<uint32_t>(raw >> 16)], 1u);
    return std::ranges::count(record.desired(), disk) > 0 &&
           std::ranges::count_if(record.config().named().members(), serves) < needed;
  });
}

void SlowOrders::Heard(uint32_t node, const DiskRoom& room) {
  slow_disks_.Heard(node, state_.FindDisk(room.disk())->disk().device_class(), room,
                    context_.Now());
}

void SlowOrders::OnHeartbeat(const PeerState& peer, const Heartbeat& beat) {
  const bool is_node = peer.kind == PeerKind::kNode;
  const Part daemon{is_node ? Part::kNode : Part::kClient, peer.id};
  Delays delays = beat.delays();
  delays.clear_disks();
  for (const Delays::OfDisk& disk : beat.delays().disks()) {
    if (OwnsDisk(state_, peer, disk.disk())) *delays.add_disks() = disk;
  }
  context_.live.stalls().Heard({daemon, peer.hello.host(), peer.is_restricted()}, beat, delays,
                               context_.Now());
  context_.live.link_quality().Heard(daemon, delays, context_.Now());
}

void SlowOrders::Tick(Instant now) {
  context_.live.stalls().Tick(now);
  context_.live.link_quality().Tick(now);
  min_copies_.reset();
  std::set<uint32_t> out_on;
  for (const auto& [id, record] : state_.disks()) {
    const Disk& disk = record.disk();
    if (disk.state() == Disk::UP) continue;
    const std::string reason = control::CauseOf(disk).reason();
    if (reason != reasons::kDiskSlow && reason != reasons::kNodeSlow) continue;
    out_on.insert(disk.node());
    if (now >= next_recall_ && state_.cluster_level() >= kRecallLevel && IsNeeded(disk.id()))
      Order({.disk = disk.id(), .node = disk.node(), .why = "", .enough_us = control::kAnySpeedUs});
  }
  if (now >= next_recall_) next_recall_ = now + kRecallEvery;
  const SlowDisks::Slow slow = slow_disks_.Tick(
      out_on, [this](uint32_t disk) { return CanSpare(disk, {disk}); }, now);
  slow.why.empty() ? SetAsideStalling(out_on, now) : Order(slow);
}

void SlowOrders::SetAsideStalling(const std::set<uint32_t>& out_on, Instant now) {
  std::set<uint32_t> nodes, leaving;
  std::vector<SlowDisks::Slow> orders;
  for (const auto& [part, stalls] : context_.live.stalls().recurring()) {
    if (part.kind > Part::kJournal || !stalls.should_leave) continue;
    nodes.insert(part.kind == Part::kNode ? part.id : part.node);
    if (now - stalls.last > kStallIsNewFor) continue;
    for (const auto& [id, record] : state_.disks()) {
      const Disk& disk = record.disk();
      const bool is_meant = part.id == (part.kind == Part::kNode ? disk.node() : disk.id());
      if (is_meant && disk.state() == Disk::UP && leaving.insert(disk.id()).second) {
        orders.push_back(OrderForStalls(disk, part, stalls));
      }
    }
  }
  // Where several nodes stall, they share a cause, and fewer copies would not help.
  if (nodes.size() != 1 || slow_disks_.OtherIsOut(*nodes.begin(), out_on, now)) return;
  for (const SlowDisks::Slow& order : orders) {
    // One that is slow all the time leaves for that, and then has a stricter test to pass.
    if (slow_disks_.LooksSlow(order.disk) || !CanSpare(order.disk, leaving)) continue;
    slow_disks_.NoteLeaving(order.node, now);
    Order(order);
  }
}

void SlowOrders::Order(const SlowDisks::Slow& slow) {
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
