#include "lib/backup/bridge/retention.h"

#include <algorithm>
#include <vector>

#include "lib/backup/state/jobs.h"
#include "lib/backup/state/schedules.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

using Backups = std::vector<const BackupInfo*>;

void AddRetained(const BackupRetention& retention, const Backups& backups, BackupNumbers& kept) {
  std::vector<int64_t> times(backups.size());
  std::ranges::transform(backups, times.begin(), &BackupInfo::slot_seconds);
  const std::vector<bool> retained = Retained(retention, times);
  for (size_t i = 0; i < backups.size(); ++i) {
    if (retained[i]) kept.insert(backups[i]->number());
  }
}

bool AreOtherMembersGood(const Location& location, const BackupInfo& info) {
  const auto is_member = [&](const BackupInfo& one) {
    return one.group() == info.group() && IsGood(one);
  };
  return std::ranges::all_of(info.group_volumes(), [&](uint64_t volume) {
    const std::string name = SeriesOf(ClusterOf(info.series()), volume, IsSentBack(info));
    const auto series = location.series().find(name);
    return name == info.series() ||
           (series != location.series().end() &&
            std::ranges::any_of(series->second.index.backups(), is_member));
  });
}

// A job that has failed may be retried.
bool IsBeingRestored(const Cluster& cluster, const Location& location, const BackupInfo& info) {
  return std::ranges::any_of(cluster.state().jobs, [&](const auto& entry) {
    const BackupJob& job = entry.second;
    return IsDownload(job) && job.state() != BackupJob::DONE &&
           job.location_key() == location.key() && IsAbout(job, info);
  });
}

}  // namespace

BackupNumbers Expired(const Cluster& cluster, const Location& location, const Series& series,
                      const std::string& schedule) {
  const auto known = cluster.state().schedules.find(schedule);
  const bool has_schedule = known != cluster.state().schedules.end();
  Backups all, good;
  for (const BackupInfo& info : series.index.backups()) {
    if (info.unfinished() || info.schedule() != schedule || info.order() == 0) continue;
    if (!has_schedule && !IsSentBack(info)) continue;
    all.push_back(&info);
    if (IsGood(info) && !info.foreign()) good.push_back(&info);
  }
  const BackupRetention retention = has_schedule ? known->second.retention() : BackupRetention();
  BackupNumbers kept, expired;
  AddRetained(retention, all, kept);
  AddRetained(retention, good, kept);
  // Until the next group is complete, a failover needs the last one.
  const auto whole = std::find_if(good.rbegin(), good.rend(), [&](const BackupInfo* info) {
    return AreOtherMembersGood(location, *info);
  });
  if (whole != good.rend()) kept.insert((*whole)->number());
  for (const BackupInfo* info : all) {
    if (kept.contains(info->number()) || IsTooYoung(cluster, location, *info)) continue;
    if (!location.NeedOf(*info).empty() || IsBeingRestored(cluster, location, *info)) continue;
    expired.insert(info->number());
  }
  return expired;
}

bool IsTooYoung(const Cluster& cluster, const Location& location, const BackupInfo& info) {
  const int64_t min_age = location.settings().min_age_seconds;
  return min_age > 0 && !info.unfinished() &&
         cluster.now_seconds() < info.created_seconds() + min_age;
}

absl::Status PruneSeries(Location& location, const std::string& series,
                         const Location::Prune& prune) {
  const auto known = location.series().find(series);
  if (known == location.series().end()) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const BackupNumbers dropped, prune(known->second));
  if (dropped.empty() && !location.IsOutdated(known->second)) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(Location::Change change, location.BeginChange(series));
  return location.Commit(change, /*job=*/nullptr, prune);
}

}  // namespace storpool::backup
