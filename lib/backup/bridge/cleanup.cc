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
      if (!IsGood(info)) continue;
      if (has_volume && info.order() > snapshot.id() && !info.exported()) return true;
      if (!has_volume && info.id() == snapshot.global_id()) return true;
    }
  }
  return false;
}

void AddUploaded(const Cluster& cluster, const Locations& locations, const Inventory& inventory,
                 Unneeded& unneeded) {
  std::set<std::string> in_jobs;
  for (const auto& [id, job] : cluster.state().jobs) {
    if (job.state() == BackupJob::DONE || !IsUpload(job)) continue;
    for (const BackupJob::Item& item : job.items()) in_jobs.insert(item.backup());
  }
  for (const Volume& snapshot : inventory.snapshots) {
    const auto location = locations.find(TagValue(snapshot.tags(), kUploadTag));
    if (location == locations.end() || in_jobs.contains(snapshot.global_id())) continue;
    if (IsSuperseded(snapshot, location->second, cluster.uuid())) unneeded.push_back(&snapshot);
  }
}

void AddExpired(const State& state, const Inventory& inventory, Unneeded& unneeded) {
  // By schedule and volume, in the order of their creation.
  std::map<std::pair<std::string, uint64_t>, std::map<uint64_t, const Volume*>> lines;
  for (const Volume& snapshot : inventory.snapshots) {
    const std::string schedule = TagValue(snapshot.tags(), kScheduleTag);
    if (snapshot.on_volume() == 0 || !state.schedules.contains(schedule)) continue;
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

// Keeps the newest few, the newest whole group, and what a failback will need.
void AddOldCopies(const State& state, const Inventory& inventory, Unneeded& unneeded) {
  std::set<std::string> origins;
  for (const Volume& volume : inventory.volumes)
    origins.insert(TagValue(volume.tags(), kOriginTag));
  for (const auto& [key, location] : state.locations) {
    const Groups groups = GroupsOf(inventory.copies, key);
    std::map<std::string, size_t> newer;
    std::map<std::string, std::string> newest_whole;  // the group, by series
    std::vector<const Copy*> old;
    for (auto copy = inventory.copies.rbegin(); copy != inventory.copies.rend(); ++copy) {
      if (copy->followed != key) continue;
      if (groups.IsWhole(copy->of))
        newest_whole.emplace(copy->of.series(), Groups::KeyOf(copy->of));
      if (newer[copy->of.series()]++ >= kCopiesKept) old.push_back(&*copy);
    }
    std::set<std::string> kept_groups;
    for (const auto& [series, group] : newest_whole) kept_groups.insert(group);
    for (const Copy* copy : old) {
      if (kept_groups.contains(Groups::KeyOf(copy->of))) continue;
      if (!origins.contains(copy->snapshot.global_id())) unneeded.push_back(&copy->snapshot);
    }
  }
}

void AddAbandoned(const State& state, const std::vector<Volume>& all, Unneeded& unneeded) {
  for (const Volume& volume : all) {
    const uint64_t id = TagNumber(volume.tags(), kWorkTag);
    // The name, too, so that a user's volume with a copied tag is safe.
    if (id == 0 || !volume.name().starts_with("restoring-")) continue;
    const auto job = state.jobs.find(id);
    if (job == state.jobs.end() || !IsActive(job->second) ||
        job->second.work().name() != volume.name()) {
      unneeded.push_back(&volume);
    }
  }
}

}  // namespace

absl::Status DeleteUnneeded(Cluster& cluster, const Locations& locations,
                            const Inventory& inventory) {
  Unneeded unneeded;
  AddUploaded(cluster, locations, inventory, unneeded);
  AddExpired(cluster.state(), inventory, unneeded);
  AddOldCopies(cluster.state(), inventory, unneeded);
  AddAbandoned(cluster.state(), inventory.volumes, unneeded);
  AddAbandoned(cluster.state(), inventory.snapshots, unneeded);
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
