// Takes the snapshots and starts the backups that schedules ask for.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/upkeep.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/schedules.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

using VolumeGroup = std::vector<const Volume*>;

// For one location. Other volumes wait without a snapshot, and without a record in the state.
constexpr int kScheduledJobsRunningMax = 4;
constexpr int kScheduledJobsMax = 64;  // with those that wait after an error

std::map<std::string, VolumeGroup> SelectedGroups(const BackupSchedule& schedule,
                                                  const Inventory& inventory) {
  std::map<std::string, VolumeGroup> groups;
  for (const Volume& volume : inventory.volumes) {
    if (Selects(schedule, volume)) groups[GroupKeyOf(volume)].push_back(&volume);
  }
  return groups;
}

// A snapshot belongs to the project that has enrolled its volume, or else to none.
absl::Status SetOwners(Cluster& cluster, const BackupSchedule& schedule, const VolumeGroup& group,
                       SnapshotCreateRequest& create) {
  for (int i = 0; i < create.volumes_size(); ++i) {
    const Volume& volume = *group[i];
    if (volume.project().empty()) continue;
    SP_ASSIGN_OR_RETURN(const bool takes_owners, cluster.TakesOwners());
    if (!takes_owners) break;
    SnapshotCreateRequest::One& one = *create.mutable_volumes(i);
    IsEnrolledByProject(schedule, volume)
        ? one.set_project(volume.project())
        : SetTag(*one.mutable_tags(), kUncountedTag, volume.project());
  }
  return absl::OkStatus();
}

absl::Status TakeLocalSnapshots(Cluster& cluster, const BackupSchedule& schedule,
                                const Inventory& inventory, bool& took_snapshots) {
  const std::string slot = absl::StrCat(SlotOf(schedule, cluster.now_seconds()));
  // Only the newest counts, because a clock that was set back repeats intervals.
  std::map<uint64_t, std::pair<uint64_t, bool>> newest;  // by volume: its id, and if it is of now
  for (const Volume& snapshot : inventory.snapshots) {
    if (TagValue(snapshot.tags(), kScheduleTag) != schedule.name()) continue;
    auto& known = newest[snapshot.on_volume()];
    known = std::max(known, {snapshot.id(), TagValue(snapshot.tags(), kSlotTag) == slot});
  }
  absl::Status status;
  for (const auto& [key, group] : SelectedGroups(schedule, inventory)) {
    if (std::ranges::any_of(group, [&](const Volume* one) { return newest[one->id()].second; })) {
      continue;
    }
    SnapshotCreateRequest create;
    for (const Volume* one : group) create.add_volumes()->set_volume(ByGlobalId(one->global_id()));
    SetTag(*create.mutable_tags(), kScheduleTag, schedule.name());
    SetTag(*create.mutable_tags(), kSlotTag, slot);
    SP_RETURN_IF_ERROR(SetOwners(cluster, schedule, group, create));
    const absl::Status taken = cluster.Call(create).status();
    took_snapshots = took_snapshots || taken.ok();
    status.Update(taken);
  }
  return status;
}

// An empty group stands for metadata. `schedule` may be nullptr.
absl::Status StartBackup(Cluster& cluster, const Location& location, const BackupSchedule* schedule,
                         const VolumeGroup& group) {
  BackupJob job;
  job.set_location_key(location.key());
  if (schedule != nullptr) {
    job.set_schedule(schedule->name());
    job.set_slot_seconds(SlotOf(*schedule, cluster.now_seconds()));
  }
  BackupJobCreateRequest& request = *job.mutable_request();
  request.set_kind(group.empty() ? JobKind::METADATA : JobKind::BACKUP);
  for (const Volume* volume : group) request.add_volumes(ByGlobalId(volume->global_id()));
  if (!group.empty()) {
    SnapshotCreateRequest create = SnapshotsFor(request, location.key());
    if (schedule != nullptr) {
      SetTag(*create.mutable_tags(), kUploadScheduleTag, schedule->name());
      SP_RETURN_IF_ERROR(SetOwners(cluster, *schedule, group, create));
    }
    SP_ASSIGN_OR_RETURN(const SnapshotCreateAnswer snapshots, cluster.Call(create));
    AddItems(snapshots, location.record().branch(), job);
  }
  return cluster.Update([&](State& state) {
    ForgetSuperseded(job, state);
    AddJob(state, job);
    return absl::OkStatus();
  });
}

// The volume, and those that were backed up with it last. A volume that a failback has created
// stands for the one that it has failed back from.
VolumeGroup LastGroupOf(const Cluster& cluster, const Location& location,
                        const Inventory& inventory, const Volume& volume) {
  const auto stands_for = [&](const Volume& one, const std::string& series) {
    return series == SeriesOf(cluster.uuid(), one.id(), /*changes_only=*/false) ||
           TagValue(one.tags(), kFailedBackTag).starts_with(SeriesAsTag(series) + ":");
  };
  const BackupInfo* last = nullptr;
  for (const auto& [name, series] : location.series()) {
    if (series.index.backups().empty() || !stands_for(volume, name)) continue;
    if (last == nullptr || name == SeriesOf(cluster.uuid(), volume.id(), false)) {
      last = &*series.index.backups().rbegin();
    }
  }
  if (last == nullptr) return {&volume};
  VolumeGroup group;
  for (const Volume& one : inventory.volumes) {
    const auto is_it = [&](uint64_t member) {
      return stands_for(one, SeriesOf(ClusterOf(last->series()), member, false));
    };
    if (&one == &volume || std::ranges::any_of(last->group_volumes(), is_it)) group.push_back(&one);
  }
  return group;
}

// Starts the backups of one schedule in one interval.
class BackupStarter {
 public:
  BackupStarter(Cluster& cluster, const Location& location, const BackupSchedule& schedule)
      : cluster_(cluster),
        location_(location),
        schedule_(schedule),
        slot_(SlotOf(schedule, cluster.now_seconds())) {
    for (const auto& [id, job] : cluster.state().jobs) {
      if (job.schedule() != schedule.name() || job.location_key() != location.key()) continue;
      const bool serves = IsActive(job) || job.slot_seconds() == slot_;
      if (job.request().kind() == JobKind::METADATA) is_served_[0] = serves;
      for (const BackupJob::Item& item : job.items()) is_served_[item.volume_id()] = serves;
    }
  }

  absl::Status Run(const Inventory& inventory) {
    // The longest unprotected first, so that none starves if an interval is too short for all.
    std::multimap<uint64_t, VolumeGroup> due;
    if (schedule_.metadata()) AddIfDue({}, due);
    for (const auto& [key, group] : SelectedGroups(schedule_, inventory)) AddIfDue(group, due);
    absl::Status status;
    for (const auto& [last_number, group] : due) {
      if (!HasSpace()) break;
      status.Update(StartBackup(cluster_, location_, &schedule_, group));
    }
    return status;
  }

 private:
  // An empty group stands for metadata.
  void AddIfDue(const VolumeGroup& group, std::multimap<uint64_t, VolumeGroup>& due) {
    std::vector<uint64_t> ids(std::max<size_t>(group.size(), 1));
    std::ranges::transform(group, ids.begin(), &Volume::id);
    uint64_t last_number = 0;
    for (const uint64_t id : ids) {
      if (is_served_[id]) return;
      const auto series = location_.series().find(id == 0 ? MetadataSeriesOf(cluster_.uuid())
                                                          : SeriesOf(cluster_.uuid(), id, false));
      if (series == location_.series().end()) continue;
      const auto& backups = series->second.index.backups();
      const auto newest = std::find_if(backups.rbegin(), backups.rend(), [&](const auto& info) {
        return info.schedule() == schedule_.name() && IsGood(info);
      });
      if (newest == backups.rend()) continue;
      // A copy of the cluster has backed up its own data.
      if (newest->slot_seconds() == slot_ && (id == 0 || location_.IsOfThisBranch(newest->order())))
        return;
      last_number = newest->number();
    }
    due.emplace(last_number, group);
  }

  bool HasSpace() const {
    int running = 0, active = 0;
    for (const auto& [id, job] : cluster_.state().jobs) {
      if (job.schedule().empty() || job.location_key() != location_.key() || !IsActive(job))
        continue;
      ++active;
      running += job.error().empty() ? 1 : 0;
    }
    return running < kScheduledJobsRunningMax && active < kScheduledJobsMax;
  }

  Cluster& cluster_;
  const Location& location_;
  const BackupSchedule& schedule_;
  const int64_t slot_;
  std::map<uint64_t, bool> is_served_;  // by volume: its last job is active, or of this interval
};

}  // namespace

absl::Status BackUpFailedBack(Cluster& cluster, const Location& location,
                              const Inventory& inventory) {
  if (!location.is_readable() || location.record().paused()) return absl::OkStatus();
  std::set<const Volume*> due;
  for (const Volume& volume : inventory.volumes) {
    if (TagValue(volume.tags(), kDueTag) == location.key()) due.insert(&volume);
  }
  if (due.empty()) return absl::OkStatus();
  absl::Status status;
  const auto start = [&](const BackupSchedule* schedule, const VolumeGroup& group) {
    const absl::Status started = StartBackup(cluster, location, schedule, group);
    status.Update({started.code(), absl::StrCat("backup after a failback: ", started.message())});
    for (const Volume* volume : group) {
      if (due.erase(volume) == 0 || !started.ok()) continue;
      VolumeUpdateRequest untag;
      untag.set_name(ByGlobalId(volume->global_id()));
      SetTag(*untag.mutable_tags(), kDueTag, "");
      status.Update(cluster.Call(untag).status());
    }
  };
  for (const auto& [name, schedule] : std::map(cluster.state().schedules)) {
    if (schedule.location() != location.key()) continue;
    for (const auto& [key, group] : SelectedGroups(schedule, inventory)) {
      if (std::ranges::any_of(group, [&](auto* one) { return due.contains(one); }))
        start(&schedule, group);
    }
  }
  for (const Volume& volume : inventory.volumes) {
    if (due.contains(&volume)) start(nullptr, LastGroupOf(cluster, location, inventory, volume));
  }
  return status;
}

absl::Status RunSchedules(Cluster& cluster, const Locations& locations, const Inventory& inventory,
                          bool& took_snapshots) {
  absl::Status first_error;
  const std::map<std::string, BackupSchedule> schedules = cluster.state().schedules;
  for (const auto& [name, schedule] : schedules) {
    const auto location = locations.find(schedule.location());
    absl::Status status;
    if (schedule.location().empty()) {
      status = TakeLocalSnapshots(cluster, schedule, inventory, took_snapshots);
    } else if (location != locations.end() && location->second.is_readable() &&
               !location->second.record().paused()) {
      status = BackupStarter(cluster, location->second, schedule).Run(inventory);
    }
    first_error.Update(
        absl::Status(status.code(), absl::StrCat("schedule ", name, ": ", status.message())));
  }
  return first_error;
}

}  // namespace storpool::backup
