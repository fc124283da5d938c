// Deletes the snapshots and volumes that the bridge has made and needs no longer.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/backup/bridge/upkeep.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/schedules.h"

namespace storpool::backup {
namespace {

using Unneeded = std::vector<const Volume*>;

constexpr size_t kCopiesKept = 3;

// It is never the only copy of its data: it is in the repository, or a later snapshot is.
bool IsSuperseded(const Volume& snapshot, const Location& location, const std::string& cluster) {
  const bool has_volume = snapshot.on_volume() != 0;
  const std::string own =
      SeriesOf(cluster, snapshot.on_volume(), !TagValue(snapshot.tags(), kChangesTag).empty());
  for (auto it = location.series().lower_bound(has_volume ? own : cluster);
       it != location.series().end() &&
       (has_volume ? it->first == own : ClusterOf(it->first) == cluster);
       ++it) {
    for (const BackupInfo& info : it->second.index.backups()) {
      if (!location.IsOfThisBranch(info.order())) continue;
      const uint64_t number = SnapshotNumberOf(info.order());
      // With it, a failback and the next backup transfer only changes.
      if (has_volume && number == snapshot.id() && location.IsOrigin(info)) return false;
      if (!IsGood(info)) continue;
      if (has_volume ? number > snapshot.id() && !info.exported() : number == snapshot.id()) {
        return true;
      }
    }
  }
  return false;
}

void AddUploaded(const Cluster& cluster, const Locations& locations, const Inventory& inventory,
                 Unneeded& unneeded) {
  std::set<std::string> in_jobs;
  for (const auto& [id, job] : cluster.state().jobs) {
    if (job.state() == BackupJob::DONE || !IsUpload(job)) continue;
    for (const BackupJob::Item& item : job.items()) in_jobs.insert(SnapshotIdOf(item.backup()));
  }
  for (const Volume& snapshot : inventory.snapshots) {
    const auto location = locations.find(TagValue(snapshot.tags(), kUploadTag));
    if (location == locations.end() || in_jobs.contains(snapshot.global_id())) continue;
    if (location->second.record().paused() || !location->second.is_readable()) continue;
    if (IsSuperseded(snapshot, location->second, cluster.uuid())) unneeded.push_back(&snapshot);
  }
}

void AddExpired(const State& state, const Inventory& inventory, Unneeded& unneeded) {
  // By schedule and volume, in the order of their creation.
  std::map<std::pair<std::string, uint64_t>, std::map<uint64_t, const Volume*>> lines;
  for (const Volume& snapshot : inventory.snapshots) {
    const std::string schedule = TagValue(snapshot.tags(), kScheduleTag);
    if (snapshot.on_volume() == 0 || !state.schedules.contains(schedule)) continue;
    if (state.schedules.at(schedule).paused()) continue;
    lines[{schedule, snapshot.on_volume()}][snapshot.id()] = &snapshot;
  }
  for (const auto& [key, line] : lines) {
    std::vector<int64_t> times;
    times.reserve(line.size());
    for (const auto& [id, snapshot] : line) {
      times.push_back(static_cast<int64_t>(TagNumber(snapshot->tags(), kSlotTag) % (1ull << 40)));
    }
    const std::vector<bool> kept = Retained(state.schedules.at(key.first).retention(), times);
    size_t at = 0;
    for (const auto& [id, snapshot] : line) {
      if (!kept[at++]) unneeded.push_back(snapshot);
    }
  }
}

// Keeps the newest few, the newest of a whole group, and what a failback will need.
void AddOldCopies(const State& state, const Inventory& inventory, Unneeded& unneeded) {
  const std::set<std::string> origins = OriginsOf(inventory.volumes);
  for (const auto& [key, location] : state.locations) {
    if (location.paused() || IsFailingOver(state, key)) continue;
    const Groups groups = GroupsOf(inventory.copies, key);
    std::map<std::string, size_t> newer;
    std::set<std::string> has_whole;
    for (auto copy = inventory.copies.rbegin(); copy != inventory.copies.rend(); ++copy) {
      if (copy->followed != key) continue;
      const std::string& series = copy->of.series();
      const bool is_newest_whole = groups.IsWhole(copy->of) && has_whole.insert(series).second;
      if (newer[series]++ < kCopiesKept || is_newest_whole) continue;
      if (!origins.contains(copy->snapshot.global_id())) unneeded.push_back(&copy->snapshot);
    }
  }
}

void AddAbandoned(const Cluster& cluster, const std::vector<Volume>& all, Unneeded& unneeded) {
  const State& state = cluster.state();
  for (const Volume& volume : all) {
    // One from before a restore of metadata may have been finished, and be in use.
    if (!IsWorkVolume(volume) || RestoresBefore(volume.id()) < cluster.restores()) continue;
    const auto job = state.jobs.find(TagNumber(volume.tags(), kWorkTag));
    const auto has_it = [&](const auto& owner) { return owner.work().name() == volume.name(); };
    const bool is_used = job != state.jobs.end() && IsActive(job->second) &&
                         (has_it(job->second) || std::ranges::any_of(job->second.items(), has_it));
    if (!is_used) unneeded.push_back(&volume);
  }
}

}  // namespace

absl::Status DeleteUnneeded(Cluster& cluster, const Locations& locations,
                            const Inventory& inventory) {
  Unneeded unneeded;
  AddUploaded(cluster, locations, inventory, unneeded);
  AddExpired(cluster.state(), inventory, unneeded);
  AddOldCopies(cluster.state(), inventory, unneeded);
  AddAbandoned(cluster, inventory.volumes, unneeded);
  AddAbandoned(cluster, inventory.snapshots, unneeded);
  // The successor of a replaced bridge may have begun to use one of them.
  if (!cluster.leads()) return absl::OkStatus();
  absl::Status first_error;
  for (const Volume* volume : unneeded) {
    const absl::Status status = cluster.Delete(*volume);
    // One that is attached goes later.
    if (!absl::IsFailedPrecondition(status) && !absl::IsNotFound(status))
      first_error.Update(status);
  }
  return first_error;
}

}  // namespace storpool::backup
