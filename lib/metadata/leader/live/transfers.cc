#include "lib/metadata/leader/live/transfers.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "lib/base/limits.h"
#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/state.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

constexpr uint32_t kDefragmentationPercentDefault = 10;
constexpr Duration kRebuildDeadlineDefault = Duration::Seconds(int64_t{24} * 3600);
// A session that has lasted this long is not one of a series that keeps failing.
constexpr Duration kStableSession = Duration::Seconds(15);
constexpr Duration kLingersAfter = Duration::Seconds(3);
constexpr uint64_t kLastBlocksBytes = 1 << 20;
constexpr double kRebuildBusyPercent = 50;

using TargetsBySource = std::map<uint32_t, std::vector<uint32_t>>;

// Only sources are paced. A disk that also receives, or receives from several sources, is busier
// than each of them, so their share shrinks accordingly.
uint32_t BusyPercentOfSources(const TargetsBySource& running) {
  std::map<uint32_t, double> loads;
  for (const auto& [source, targets] : running) {
    loads[source] += 1;
    for (const uint32_t target : targets) loads[target] += 1 / static_cast<double>(targets.size());
  }
  double highest = 1;
  for (const auto& [disk, load] : loads) highest = std::max(highest, load);
  return static_cast<uint32_t>(std::max(1.0, std::round(kRebuildBusyPercent / highest)));
}

}  // namespace

std::vector<Transfer> TransfersOf(const State& state, const LiveView& live) {
  std::vector<Transfer> transfers;
  std::optional<ChainSizes> sizes;
  for (const auto& [raw, record] : state.chains()) {
    std::map<uint32_t, bool> targets;  // whether it is syncing
    for (const uint32_t disk : record.arriving()) targets[disk] = false;
    uint32_t tail = 0;
    for (const ChainMember& member : record.config().named().members()) {
      if (member.role() == CHAIN_ROLE_SYNCING) targets[member.disk()] = true;
      if (member.role() == CHAIN_ROLE_SERVING) tail = member.disk();
    }
    for (const auto& [disk, is_syncing] : targets) {
      const DiskRecord* target = state.FindDisk(disk);
      if (target == nullptr || target->disk().state() != Disk::UP) continue;
      Transfer& transfer = transfers.emplace_back();
      transfer.chain = static_cast<uint32_t>(raw);
      transfer.source = tail;
      transfer.target = disk;
      if (const DiskRecord* source = state.FindDisk(tail)) {
        transfer.source_node = source->disk().node();
      }
      transfer.is_running = is_syncing;
      const bool arrives = std::ranges::count(record.arriving(), disk) > 0;
      if (arrives) transfer.kind = record.urgent() ? Transfer::kRebuild : Transfer::kRelocation;
      if (const ResyncLeft* report = live.resync(transfer.chain, disk)) {
        transfer.is_reported = true;
        transfer.done_bytes = report->done_bytes();
        transfer.left_bytes = report->left_bytes();
      } else if (arrives) {
        if (!sizes) sizes.emplace(state, live);
        transfer.left_bytes = sizes->Of(record);
      }
    }
  }
  return transfers;
}

std::optional<uint32_t> DefragmentationBudgetOf(const State& state) {
  if (state.cluster_level() < model::kDefragmentationLevel) return std::nullopt;
  const ClusterSettings& settings = state.cluster().settings();
  return settings.has_defragmentation_budget_percent() ? settings.defragmentation_budget_percent()
                                                       : kDefragmentationPercentDefault;
}

Duration RebuildDeadlineOf(const State& state) {
  const ClusterSettings& settings = state.cluster().settings();
  if (!settings.has_rebuild_deadline_seconds()) return kRebuildDeadlineDefault;
  return Duration::Seconds(static_cast<int64_t>(settings.rebuild_deadline_seconds()));
}

// Sessions that fail and start over send data too, but only whole chunks outlast them. So progress
// is a new low of the bytes left within a stable session, or else a new low by a whole chunk.
bool TransferWatch::Watched::Advance(const Transfer& transfer, Instant now) {
  // Within a session the bytes left rise only by the headers of entries in flight.
  if (!transfer.is_reported || transfer.done_bytes < last.done_bytes ||
      transfer.left_bytes > last.left_bytes + kSyncScanBytesInFlight) {
    session_since = now;
    session_least_left_bytes = UINT64_MAX;
  }
  if (!last.is_reported || transfer.left_bytes < last.left_bytes) shrunk_at = now;
  last = transfer;
  if (!transfer.is_reported) return false;
  const uint64_t left_bytes = transfer.left_bytes;
  if (least_left_bytes == UINT64_MAX) least_left_bytes = left_bytes;
  const bool advances = now - session_since >= kStableSession
                            ? left_bytes < session_least_left_bytes
                            : left_bytes + kChunkBytes <= least_left_bytes;
  if (advances) least_left_bytes = left_bytes;
  session_least_left_bytes = std::min(session_least_left_bytes, left_bytes);
  return advances;
}

// Transfers queue for their source node's memory and their target's space, so the progress of one
// excuses those that share either.
void TransferWatch::Update(const std::vector<Transfer>& transfers, Instant now) {
  auto ended = std::exchange(watched_, {});
  std::set<uint32_t> source_nodes, targets;
  const auto note_progress = [&](const Transfer& transfer) {
    source_nodes.insert(transfer.source_node);
    targets.insert(transfer.target);
  };
  for (const Transfer& transfer : transfers) {
    const std::pair key(transfer.chain, transfer.target);
    watched_.insert(ended.extract(key));
    Watched& watched = watched_.try_emplace(key, Watched{transfer, now, now, now}).first->second;
    const bool advances = watched.Advance(transfer, now);
    if (advances) note_progress(transfer);
    watched.is_stuck = watched.is_stuck && !advances && transfer.is_running;
  }
  for (const auto& [key, watched] : ended) note_progress(watched.last);
  for (auto& [key, watched] : watched_) {
    const Transfer& transfer = watched.last;
    if (!transfer.is_running || source_nodes.contains(transfer.source_node) ||
        targets.contains(transfer.target)) {
      watched.progress_at = now;
    }
    const bool lingers = transfer.is_reported && transfer.left_bytes < kLastBlocksBytes &&
                         now - watched.shrunk_at >= kLingersAfter;
    if (lingers || now - watched.progress_at >= kStalledAfter) watched.is_stuck = true;
  }
}

bool TransferWatch::IsStuck(uint32_t chain, uint32_t target) const {
  const auto found = watched_.find({chain, target});
  return found != watched_.end() && found->second.is_stuck;
}

std::vector<Transfer> TransferWatch::Stalled(Instant now) const {
  std::vector<Transfer> stalled;
  for (const auto& [key, watched] : watched_) {
    if (now - watched.progress_at >= kStalledAfter) stalled.push_back(watched.last);
  }
  return stalled;
}

std::optional<TransferWatch::Schedule> TransferWatch::ScheduleFor(Duration deadline,
                                                                  Instant now) const {
  Schedule schedule;
  Duration age;
  std::map<uint32_t, uint64_t> left_by_source;
  TargetsBySource running;
  for (const auto& [key, watched] : watched_) {
    const Transfer& transfer = watched.last;
    if (transfer.kind == Transfer::kRelocation) continue;
    age = std::max(age, now - watched.since);
    schedule.left_bytes += transfer.left_bytes;
    left_by_source[transfer.source] += transfer.left_bytes;
    if (transfer.is_running) running[transfer.source].push_back(transfer.target);
  }
  if (left_by_source.empty()) return std::nullopt;
  // Only some sources work at a time, and none can take over another's chains.
  uint64_t share_bytes = schedule.left_bytes / std::max<size_t>(running.size(), 1);
  for (const auto& [source, left_bytes] : left_by_source) {
    schedule.pace.add_source_disks(source);
    share_bytes = std::max(share_bytes, left_bytes);
  }
  schedule.time_left = std::max(deadline - age, Duration());
  // A tenth of the time is a margin for pauses and wrong estimates.
  const int64_t seconds =
      std::max<int64_t>((schedule.time_left - deadline / 10).millis() / 1000, 1);
  schedule.pace.set_bytes_per_second(share_bytes / static_cast<uint64_t>(seconds));
  schedule.pace.set_busy_percent_max(BusyPercentOfSources(running));
  return schedule;
}

}  // namespace storpool::metadata
