#include "lib/metadata/leader/disks/pace_orders.h"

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
  if (const auto percent = DefragmentationBudgetOf(context_.state))
    order.set_defragmentation_budget_percent(*percent);
  if (rebuild_) *order.mutable_rebuild() = *rebuild_;
  return message;
}

void PaceOrders::Tick(Instant now) {
  if (now < sample_at_) return;
  sample_at_ = now + Duration::Seconds(1);
  LiveView& live = context_.live;
  live.activities().Sample(now, context_.reactor.clock().WallSeconds());
  SampleGrowth(now);
  WatchTransfers(now);
  live.governor().set_rebuild_rate(rebuild_ ? rebuild_->bytes_per_second() : 0);
  bool is_busy = live.has_resyncs();
  uint64_t fastest = 0;
  for (const auto& [id, disk] : live.activities().disks()) {
    fastest = std::max(fastest, disk.copied_bytes_per_second());
  }
  for (const auto& [id, record] : context_.state.disks()) {
    const DiskRoom* room = live.room(record.disk().id());
    if (room == nullptr || record.disk().state() != Disk::UP) continue;
    uint64_t rate = room->defragmentation().bytes_per_second();
    if (IsScrubbing(room->scrub())) rate += room->scrub().bytes_per_second();
    is_busy = is_busy || IsScrubbing(room->scrub()) || IsDefragmenting(room->defragmentation());
    fastest = std::max(fastest, rate);
  }
  // Small chains are copied between two reports.
  live.governor().Tick(is_busy || (rebuild_ && fastest > 0), fastest, now);
  const bool has_work = live.governor().has_work();
  if (!has_work) live.activities().ForgetCopies();
  const FromMetadata order = Order();
  const Settings settings{order.pace().limit_bytes_per_second(),
                          DefragmentationBudgetOf(context_.state)};
  const bool is_news = std::exchange(told_, settings) != settings;
  if (std::exchange(had_work_, has_work) || has_work || is_news)
    context_.peers.SendToAllNodes(order);
}

void PaceOrders::WatchTransfers(Instant now) {
  LiveView& live = context_.live;
  const uint64_t version = context_.state.version();
  if (std::exchange(watched_version_, version) == version && live.transfers().empty()) return;
  live.transfers().Update(TransfersOf(context_.state, live), now);
  rebuild_.reset();
  const Duration deadline = RebuildDeadlineOf(context_.state);
  const auto schedule = live.transfers().ScheduleFor(deadline, now);
  if (!schedule || deadline == Duration()) return;
  rebuild_ = schedule->pace;
  if (!live.is_load_light()) return;
  rebuild_->set_bytes_per_second(UINT64_MAX);
  rebuild_->set_busy_percent_max(100);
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
