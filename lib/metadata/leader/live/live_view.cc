#include "lib/metadata/leader/live/live_view.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "lib/base/fullness.h"
#include "lib/base/limits.h"

namespace storpool::metadata {

// A head asks for room in pieces of this size at most: with less, some writes are refused (4.11).
bool IsFull(const DiskRoom& room) {
  return storpool::IsFull(room.usable_bytes(), room.free_bytes());
}

uint32_t UsedPercent(const DiskRoom& room) {
  return storpool::UsedPercent(room.usable_bytes(), room.stored_bytes(), room.free_bytes());
}

std::optional<uint32_t> LiveView::opened_percent(const Disk& disk) const {
  const uint32_t* percent = Find(opened_percents_, std::pair(disk.node(), disk.id()));
  if (percent == nullptr || disk.state() == Disk::UP || !node(disk.node()).up) return std::nullopt;
  return *percent;
}

const std::string* LiveView::locked(const Disk& disk) const {
  const std::string* reason = Find(locked_, std::pair(disk.node(), disk.id()));
  return reason == nullptr || disk.state() == Disk::UP || !node(disk.node()).up ? nullptr : reason;
}

const UnopenedDisk* LiveView::unopened(const Disk& disk) const {
  const UnopenedDisk* reason = Find(unopened_, std::pair(disk.node(), disk.id()));
  return disk.state() == Disk::UP || !node(disk.node()).up ? nullptr : reason;
}

std::map<std::pair<uint32_t, uint32_t>, std::string> LiveView::ClosedDisks() const {
  auto all = locked_;
  for (const auto& [where, disk] : unopened_) all.emplace(where, disk.reason());
  std::erase_if(all, [this](const auto& one) { return !node(one.first.first).up; });
  return all;
}

bool LiveView::IsHeardByNode(uint32_t client, Instant reported_since) const {
  return std::ranges::any_of(heard_clients_, [&](const auto& heard) {
    const PeerFacts* node = Find(nodes_, heard.first);
    return node != nullptr && node->up && node->last_heard >= reported_since &&
           std::ranges::binary_search(heard.second, client);
  });
}

void LiveView::SetHeardClients(uint32_t node, const Heartbeat& beat) {
  std::vector<uint32_t>& heard = heard_clients_[node];
  heard.assign(beat.heard_clients().begin(), beat.heard_clients().end());
  std::ranges::sort(heard);
}

void LiveView::SetOpening(uint32_t node, const Heartbeat& beat) {
  unopened_.erase(unopened_.lower_bound({node, 0}), unopened_.upper_bound({node, UINT32_MAX}));
  for (const UnopenedDisk& disk : beat.unopened()) unopened_[{node, disk.disk()}] = disk;
  locked_.erase(locked_.lower_bound({node, 0}), locked_.upper_bound({node, UINT32_MAX}));
  for (const LockedDisk& disk : beat.locked()) locked_[{node, disk.disk()}] = disk.reason();
  opened_percents_.erase(opened_percents_.lower_bound({node, 0}),
                         opened_percents_.upper_bound({node, UINT32_MAX}));
  for (const DiskOpening& opening : beat.opening()) {
    opened_percents_[{node, opening.disk()}] = std::min(opening.percent(), 100u);
  }
}

void LiveView::SetRequests(uint32_t client, RequestReport report) {
  if (std::cmp_greater_equal(report.oldest.age_ms(), SlowRequests::kSlow.millis())) {
    const auto [slow, is_first] = slow_requests_.try_emplace(client);
    if (is_first || report.at - slow->second.last.at > SlowRequests::kGapMax) {
      slow->second.since = report.at;
    }
    slow->second.last = report;
  }
  requests_[client] = std::move(report);
}

void LiveView::ForgetBasesOfDisks(const std::set<uint32_t>& disks) {
  std::erase_if(bases_, [&](const auto& entry) { return disks.contains(entry.first.second); });
}

void LiveView::BeginEpoch(uint32_t chain, const std::set<uint32_t>& members) {
  auto base = bases_.lower_bound({chain, 0});
  while (base != bases_.end() && base->first.first == chain) {
    base = members.contains(base->first.second) ? std::next(base) : bases_.erase(base);
  }
  resyncs_.erase(resyncs_.lower_bound({chain, 0}), resyncs_.upper_bound({chain, UINT32_MAX}));
}

void LiveView::SetLocalPaths(uint64_t volume, uint32_t client, const LocalPaths& paths) {
  if (paths.block_device.empty() && paths.vhost_socket.empty()) {
    local_paths_.erase({volume, client});
  } else {
    local_paths_[{volume, client}] = paths;
  }
}

void LiveView::AddPause(uint64_t snapshot, Duration pause) {
  pauses_[snapshot] = pause;
  if (pauses_.size() > kOperationsMax) pauses_.erase(pauses_.begin());
}

void LiveView::AddFailedOperation(uint64_t operation, std::string why) {
  failed_operations_[operation] = std::move(why);
  if (failed_operations_.size() > kOperationsMax) {
    failed_operations_.erase(failed_operations_.begin());
  }
}

}  // namespace storpool::metadata
