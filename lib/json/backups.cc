#include "lib/json/backups.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "lib/backup/state/jobs.h"

namespace storpool::json {
namespace {

Json ObjectOfTags(const backup::Tags& tags) {
  Json object = Json::object();
  for (const Tag& tag : tags) object[tag.name()] = tag.value();
  return object;
}

template <class Messages>
Json EachAsJson(const Messages& messages) {
  Json array = Json::array();
  for (const auto& message : messages) array.push_back(JsonOf(message));
  return array;
}

}  // namespace

Json JsonOf(const BackupLocation& location) {
  return {{"id", location.id()},
          {"name", location.name()},
          {"sendBufferSize", 0},
          {"recvBufferSize", 0},
          {"url", location.url()},
          {"encrypted", location.encrypted()},
          {"bytesPerSecond", location.bandwidth_bytes()},
          {"follow", location.follow()},
          {"templateName", location.template_name()},
          {"paused", location.paused()},
          {"damaged", location.damaged()},
          {"error", location.error()}};
}

Json JsonOf(const BackupSchedule& schedule) {
  const BackupRetention& keep = schedule.retention();
  return {{"name", schedule.name()},
          {"intervalSeconds", schedule.interval_seconds()},
          {"location", schedule.location()},
          {"keepLast", keep.last()},
          {"keepHourly", keep.hourly()},
          {"keepDaily", keep.daily()},
          {"keepWeekly", keep.weekly()},
          {"keepMonthly", keep.monthly()},
          {"templates", ArrayOf(schedule.templates())},
          {"tags", ObjectOfTags(schedule.tags())},
          {"metadata", schedule.metadata()},
          {"paused", schedule.paused()}};
}

Json JsonOf(const BackupJob& job) {
  Json backups = Json::array();
  for (const BackupJob::Item& item : job.items()) {
    if (!item.backup().empty())
      backups.push_back({{"id", item.backup()}, {"volume", item.volume()}});
  }
  Json missing = Json::array();
  for (const auto& range : job.missing()) {
    missing.push_back({{"offset", range.offset_bytes()}, {"size", range.size_bytes()}});
  }
  return {{"id", job.id()},
          {"kind", backup::KindText(job)},
          {"subject", backup::SubjectText(job)},
          {"location", job.request().location()},
          {"schedule", job.schedule()},
          {"state", backup::StateText(job)},
          {"percent", backup::PercentDone(job)},
          {"transferredBytes", job.transferred_bytes()},
          {"backups", std::move(backups)},
          {"results", ArrayOf(job.results())},
          {"missing", std::move(missing)},
          {"error", job.error()}};
}

Json JsonOf(const BackupInfo& backup) {
  return {{"id", backup.id()},
          {"location", backup.location()},
          {"cluster", backup::ClusterOf(backup.series())},
          {"volume", backup.volume()},
          {"creationTimestamp", backup.created_seconds()},
          {"size", backup.size_bytes()},
          {"uploadedBytes", backup.uploaded_bytes()},
          {"state", backup::StateText(backup)},
          {"schedule", backup.schedule()},
          {"group", backup.group()},
          {"localSnapshot", backup.local_snapshot()},
          {"neededBy", backup.needed_by()},
          {"tags", ObjectOfTags(backup.tags())}};
}

Json JsonOf(const BackupStatusAnswer& status, int64_t now_seconds, size_t volumes_max) {
  std::vector<BackupNewest> newest(status.newest().begin(), status.newest().end());
  std::ranges::stable_sort(newest, {}, &BackupNewest::created_seconds);
  newest.resize(std::min(newest.size(), volumes_max));
  Json volumes = Json::array();
  for (const BackupNewest& one : newest) {
    const int64_t age = std::max<int64_t>(0, now_seconds - one.created_seconds());
    volumes.push_back({{"volume", one.volume()},
                       {"location", one.location()},
                       {"ageSeconds", one.created_seconds() == 0 ? Json() : Json(age)},
                       {"backups", one.backups()},
                       {"damaged", one.damaged()}});
  }
  return {{"bridgeRuns", status.bridge_runs()},
          {"locations", EachAsJson(status.locations())},
          {"jobs", EachAsJson(status.jobs())},
          {"newest", std::move(volumes)}};
}

Json LocationsList(const BackupStatusAnswer& status) {
  return {{"locations", EachAsJson(status.locations())}};
}

Json ExportsList(const BackupStatusAnswer& status, const BackupListAnswer& list) {
  Json exports = Json::array();
  std::set<std::pair<std::string, uint64_t>> listed;
  const auto add = [&](const std::string& snapshot, const std::string& location,
                       const std::string& id, bool uploads) {
    if (!listed.emplace(location, backup::NumberOfGlobalId(id)).second) return;
    exports.push_back({{"snapshot", snapshot.empty() ? "~" + id : snapshot},
                       {"location", location},
                       {"globalId", id},
                       {"backingUp", uploads}});
  };
  for (const BackupJob& job : status.jobs()) {
    if (!backup::IsActive(job) || job.request().kind() != backup::JobKind::BACKUP) continue;
    for (const BackupJob::Item& item : job.items()) {
      add(job.request().snapshot(), job.request().location(), item.backup(), true);
    }
  }
  for (const BackupInfo& info : list.backups()) {
    if (!info.exported() || backup::ClusterOf(info.series()) != list.cluster()) continue;
    add(info.snapshot(), info.location(), info.id(), info.unfinished());
  }
  return {{"exports", std::move(exports)}};
}

Json SnapshotsRemoteList(const BackupListAnswer& list) {
  Json snapshots = Json::array();
  for (const BackupInfo& info : list.backups()) {
    if (!backup::IsGood(info) || backup::IsMetadata(info) || !info.origin_id().empty()) continue;
    // StorPool's clients accept only the name of a volume here.
    const bool is_volume = info.volume().find('@') == std::string::npos;
    Json snapshot = {{"name", is_volume ? info.volume() : "~" + info.id()},
                     {"location", info.location()},
                     {"creationTimestamp", info.created_seconds()},
                     {"size", info.size_bytes()},
                     {"remoteId", info.id()},
                     {"tags", ObjectOfTags(info.tags())}};
    if (is_volume) snapshot["onVolume"] = info.volume();
    if (!info.local_snapshot().empty()) snapshot["localSnapshot"] = info.local_snapshot();
    snapshots.push_back(std::move(snapshot));
  }
  return {{"snapshots", std::move(snapshots)}};
}

}  // namespace storpool::json
