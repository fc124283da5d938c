#include "lib/metadata/leader/pace_orders.h"

#include <algorithm>
#include <utility>

#include "lib/control/figures.h"

namespace storpool::metadata {

void PaceOrders::OnHeartbeat(const PeerState& peer, const Heartbeat& beat) {
  if (!beat.has_activity()) return;
  const Activity& activity = beat.activity();
  context_.live.activities().Heard(peer.kind, peer.id, activity, context_.Now(),
                                   context_.reactor.clock().WallSeconds());
  if (!activity.has_traffic()) return;
  context_.live.governor().Heard(control::ToTraffic(activity.traffic()), context_.Now());
}

void PaceOrders::OnNodeHere(uint32_t node) { context_.peers.Send(PeerKind::kNode, node, Order()); }

FromMetadata PaceOrders::Order() const {
  const Governor& governor = context_.live.governor();
  FromMetadata message;
  PaceOrder& order = *message.mutable_pace();
  order.set_limit_bytes_per_second(
      context_.state.cluster().settings().background_limit_bytes_per_second());
  order.set_bytes_per_second(governor.pace());
  order.set_clients_are_active(governor.clients_are_active(context_.Now()));
  order.set_hold(governor.holds());
  return message;
}

void PaceOrders::Tick(Instant now) {
  if (now < sample_at_) return;
  sample_at_ = now + Duration::Seconds(1);
  LiveView& live = context_.live;
  live.activities().Sample(now, context_.reactor.clock().WallSeconds());
  SampleGrowth(now);
  bool is_busy = live.has_resyncs();
  uint64_t fastest = 0;
  for (const auto& [id, disk] : live.activities().disks()) {
    fastest = std::max(fastest, disk.copied_bytes_per_second());
  }
  for (const auto& [id, record] : context_.state.disks()) {
    const DiskRoom* room = live.room(record.disk().id());
    if (room == nullptr || record.disk().state() != Disk::UP || !IsScrubbing(room->scrub()))
      continue;
    is_busy = true;
    fastest = std::max(fastest, room->scrub().bytes_per_second());
  }
  live.governor().Tick(is_busy, fastest, now);
  const bool has_work = live.governor().has_work();
  if (!has_work) live.activities().ForgetCopies();
  const FromMetadata order = Order();
  const uint64_t limit = order.pace().limit_bytes_per_second();
  const bool is_news = std::exchange(told_limit_, limit) != limit;
  if (std::exchange(had_work_, has_work) || has_work || is_news)
    context_.peers.SendToAllNodes(order);
}

// Only of all disks: one that is away would look like data that has gone.
void PaceOrders::SampleGrowth(Instant now) {
  uint64_t stored_bytes = 0;
  for (const auto& [id, record] : context_.state.disks()) {
    const DiskRoom* room = context_.live.room(record.disk().id());
    if (room == nullptr || record.disk().state() != Disk::UP) return;
    stored_bytes += room->stored_bytes();
  }
  if (!context_.state.disks().empty()) context_.live.growth().Add(stored_bytes, now);
}

}  // namespace storpool::metadata
