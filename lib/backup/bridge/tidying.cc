// The upkeep of a repository.
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/retention.h"
#include "lib/backup/bridge/upkeep.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/owners.h"
#include "lib/backup/state/schedules.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

Holds WantedHolds(const Cluster& cluster, const Location& location, const Inventory& inventory) {
  Holds wanted;
  const auto add = [&](const std::string& series, const std::string& id, bool is_origin) {
    const BackupInfo* info = location.Find(series, id);
    if (info != nullptr && !location.IsOwn(series))
      wanted.insert(location.HoldOn(*info, is_origin));
  };
  for (const auto& [id, job] : cluster.state().jobs) {
    if (!IsDownload(job) || !IsActive(job) || job.location_key() != location.key()) continue;
    for (const BackupJob::Item& item : job.items()) add(item.series(), item.backup(), false);
  }
  const std::set<std::string> origins = OriginsOf(inventory.volumes);
  for (const Copy& copy : inventory.copies) {
    if (copy.followed != location.key() || !origins.contains(copy.snapshot.global_id())) continue;
    add(copy.of.series(), copy.of.id(), true);
  }
  return wanted;
}

SendMarks MarksOfFailovers(const Location& location, const Inventory& inventory) {
  std::map<std::string, std::string> series;  // by the global id of a copy
  for (const Copy& copy : inventory.copies) {
    if (copy.followed == location.key()) series[copy.snapshot.global_id()] = copy.of.series();
  }
  SendMarks marks;
  for (const Volume& volume : inventory.volumes) {
    const auto origin = series.find(TagValue(volume.tags(), kOriginTag));
    if (origin != series.end()) marks.insert(location.MarkOfFailover(volume.id(), origin->second));
  }
  return marks;
}

bool IsFull(const State& state, const std::string& key) {
  return std::ranges::any_of(state.jobs, [&](const auto& entry) {
    const BackupJob& job = entry.second;
    return IsUpload(job) && job.location_key() == key &&
           job.error_code() == static_cast<int>(absl::StatusCode::kResourceExhausted);
  });
}

// The schedules that back up each series there.
std::map<std::string, std::vector<std::string>> SchedulesBySeries(const Cluster& cluster,
                                                                  const std::string& key,
                                                                  const Inventory& inventory) {
  std::map<std::string, std::vector<std::string>> schedules;
  for (const auto& [name, schedule] : cluster.state().schedules) {
    if (schedule.location() != key) continue;
    if (schedule.metadata()) schedules[MetadataSeriesOf(cluster.uuid())].push_back(name);
    for (const Volume& volume : inventory.volumes) {
      if (!Selects(schedule, volume)) continue;
      schedules[SeriesOf(cluster.uuid(), volume.id(), /*changes_only=*/false)].push_back(name);
    }
  }
  return schedules;
}

}  // namespace

absl::Status KeepHolds(const Cluster& cluster, Location& location, const Inventory& inventory) {
  const Holds wanted = WantedHolds(cluster, location, inventory);
  absl::Status status;
  for (const Hold& hold : wanted) {
    if (status.ok()) status = location.AddHold(hold);
  }
  for (const Hold& hold : Holds(location.holds())) {
    if (hold.cluster != cluster.uuid() || wanted.contains(hold)) continue;
    // Metadata that went back may have forgotten the volume that needs it.
    if (!location.record().paused()) status.Update(location.DeleteHold(hold));
  }
  return {status.code(),
          absl::StrCat(
              "location ", location.record().name(),
              ": other clusters cannot be told which backups this one needs: ", status.message())};
}

absl::Status KeepSendMarks(const Cluster& cluster, Location& location, const Inventory& inventory) {
  std::map<std::string, std::string> origins;  // by series
  std::set<std::string> with_volume;
  for (const Volume& volume : inventory.volumes) {
    const std::string series = SeriesOf(cluster.uuid(), volume.id(), /*changes_only=*/true);
    with_volume.insert(series);
    origins[series] = SeriesOfTag(TagValue(volume.tags(), kCopySeriesTag));
  }
  SendMarks begun, uploads, complete, wanted = MarksOfFailovers(location, inventory);
  for (const SendMark& mark : location.send_marks()) {
    if (!location.IsOwn(mark.series) || mark.is_failover()) continue;
    begun.insert({mark.series, mark.order, /*is_running=*/false});
    if (!mark.origin.empty()) origins[mark.series] = mark.origin;
  }
  for (const auto& [id, job] : cluster.state().jobs) {
    if (job.request().kind() != JobKind::SEND_BACK || job.state() == BackupJob::DONE) continue;
    if (job.location_key() != location.key()) continue;
    for (const BackupJob::Item& item : job.items()) {
      const SendMark mark = {
          SeriesOf(cluster.uuid(), item.volume_id(), /*changes_only=*/true),
          IsActive(job) ? location.OrderOfUpload(item.backup()) : NumberOfGlobalId(item.backup()),
          IsActive(job)};
      begun.insert(mark);
      uploads.insert(mark);
    }
  }
  for (const auto& [name, series] : location.series()) {
    for (const BackupInfo& info : series.index.backups()) {
      if (!location.IsOwn(name) || !IsSentBack(info)) break;
      origins[name] = info.origin_series();
      uploads.insert({name, info.order()});
      if (!info.unfinished()) complete.insert({name, info.order()});
    }
  }
  std::erase_if(wanted, [&](const SendMark& mark) { return FindSendMark(complete, mark.series); });
  for (const SendMark& mark : begun) {
    if (&mark != FindSendMark(begun, mark.series)) continue;
    const SendMark* newest = FindSendMark(complete, mark.series);
    if (newest != nullptr && newest->order > mark.order) continue;
    const std::string origin = origins[mark.series];
    const bool is_missing = newest == nullptr || newest->order < mark.order;
    const bool has_older = std::ranges::any_of(uploads, [&](const SendMark& upload) {
      return upload.order < mark.order && origins[upload.series] == origin;
    });
    if (has_older || (is_missing && with_volume.contains(mark.series))) {
      wanted.insert({mark.series, mark.order, mark.is_running, origin});
    }
  }
  return location.SetSendMarks(wanted);
}

absl::Status MarkFormerProjects(Cluster& cluster, Location& location, const Inventory& inventory) {
  std::map<uint64_t, const Volume*> volumes;
  for (const Volume& volume : inventory.volumes) volumes[volume.id()] = &volume;
  std::optional<ProjectListAnswer> projects;
  // A mark also ends, as when a volume is given to the later project.
  const auto is_due = [&](const BackupInfo& info) {
    const Volume* volume = volumes[NumberOfSeries(info.series())];
    return !info.foreign() &&
           info.of_former_project() != IsOfFormerProject(*projects, info, volume);
  };
  std::vector<std::string> due;
  for (const auto& [name, series] : location.series()) {
    if (!location.IsOwn(name) || series.index.backups().empty()) continue;
    const BackupInfo& newest = *series.index.backups().rbegin();
    if (IsMetadata(newest) || IsSentBack(newest)) continue;
    const Volume* volume = volumes[NumberOfSeries(name)];
    if (volume != nullptr && volume->name() == newest.volume() && !newest.of_former_project())
      continue;
    if (!projects) {
      SP_ASSIGN_OR_RETURN(projects, cluster.Projects());
    }
    if (is_due(newest)) due.push_back(name);
  }
  if (due.empty()) return absl::OkStatus();
  // Only now, because the nodes must count its space.
  SP_ASSIGN_OR_RETURN(const TrashListAnswer trash, cluster.Call(TrashListRequest()));
  for (const TrashListAnswer::One& one : trash.volumes())
    volumes[one.volume().id()] = &one.volume();
  for (const std::string& name : due) {
    if (std::ranges::none_of(location.series().at(name).index.backups(), is_due)) continue;
    SP_ASSIGN_OR_RETURN(Location::Change change, location.BeginChange(name));
    for (BackupInfo& info : *change.series.index.mutable_backups()) {
      if (is_due(info)) info.set_of_former_project(!info.of_former_project());
    }
    SP_RETURN_IF_ERROR(location.Commit(change, /*job=*/nullptr));
  }
  return absl::OkStatus();
}

absl::Status TidyRepository(const Cluster& cluster, Location& location,
                            const Inventory& inventory) {
  std::map<std::string, std::vector<std::string>> schedules;
  if (IsFull(cluster.state(), location.key())) {
    schedules = SchedulesBySeries(cluster, location.key(), inventory);
  }
  const auto prune = [&](const Series& series) {
    BackupNumbers dropped;
    for (const std::string& schedule : schedules[series.name]) {
      dropped.merge(Expired(cluster, location, series, schedule));
    }
    for (const BackupInfo& info : series.index.backups()) {
      if (IsAbandoned(cluster.state(), location.key(), info)) dropped.insert(info.number());
    }
    return dropped;
  };
  absl::Status status;
  for (const auto& [name, series] : location.series()) {
    if (location.IsOwn(name)) status.Update(PruneSeries(location, name, prune));
  }
  return status;
}

}  // namespace storpool::backup
