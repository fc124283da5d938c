#include "lib/backup/bridge/copies.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

constexpr int kFollowJobsMax = 4;  // that run without errors, for one location

// The newest of a whole group; else the newest good one. nullptr: there is nothing to follow.
const BackupInfo* WantedOf(const Series& series, const Groups& groups) {
  const BackupInfo* wanted = nullptr;
  for (const BackupInfo& info : series.index.backups()) {
    if (!IsGood(info) || info.foreign()) continue;
    if (wanted == nullptr || groups.IsWhole(info) || !groups.IsWhole(*wanted)) wanted = &info;
  }
  return wanted;
}

// Adds a job for those that have none. A job that fails gives way to one for a newer backup.
void AddFollowJob(const std::string& key, const std::vector<const BackupInfo*>& group,
                  State& state) {
  BackupJob job;
  job.mutable_request()->set_kind(JobKind::FOLLOW);
  job.set_location_key(key);
  for (const BackupInfo* info : group) {
    bool has_job = false;
    std::erase_if(state.jobs, [&](const auto& entry) {
      const BackupJob& known = entry.second;
      const auto item = std::ranges::find(known.items(), info->series(), &BackupJob::Item::series);
      if (!IsFollowJob(known, key) || item == known.items().end()) return false;
      const bool gives_way = !known.error().empty() && item->backup() != info->id();
      has_job = has_job || !gives_way;
      return gives_way;
    });
    if (has_job) continue;
    BackupJob::Item& item = *job.add_items();
    item.set_volume(info->volume());
    item.set_backup(info->id());
    item.set_series(info->series());
  }
  if (!job.items().empty()) AddJob(state, std::move(job));
}

}  // namespace

void AddCopyTags(const BackupInfo& info, const std::string& followed, Tags& tags) {
  CopyUserTags(followed.empty() ? info.tags() : info.volume_tags(), tags);
  SetTag(tags, kCopyIdTag, info.id());
  SetTag(tags, kCopySeriesTag, SeriesAsTag(info.series()));
  SetTag(tags, kCopyNumberTag, absl::StrCat(info.number()));
  SetTag(tags, kCopyTimeTag, absl::StrCat(info.created_seconds()));
  if (followed.empty()) return;
  SetTag(tags, kFollowedTag, followed);
  SetTag(tags, kCopyVolumeTag, info.volume());
  SetTag(tags, kCopyGroupTag, info.group());
  SetTag(tags, kCopyGroupSizeTag, absl::StrCat(info.group_size()));
}

std::vector<Copy> CopiesAmong(const std::vector<Volume>& snapshots) {
  std::vector<Copy> copies;
  for (const Volume& snapshot : snapshots) {
    const Tags& tags = snapshot.tags();
    if (TagValue(tags, kCopyIdTag).empty() || !TagValue(tags, kWorkTag).empty()) continue;
    BackupInfo of;
    of.set_id(TagValue(tags, kCopyIdTag));
    of.set_order(NumberOfGlobalId(of.id()));
    of.set_series(SeriesOfTag(TagValue(tags, kCopySeriesTag)));
    of.set_number(TagNumber(tags, kCopyNumberTag));
    of.set_created_seconds(static_cast<int64_t>(TagNumber(tags, kCopyTimeTag)));
    of.set_volume(TagValue(tags, kCopyVolumeTag));
    of.set_group(TagValue(tags, kCopyGroupTag));
    of.set_group_size(static_cast<uint32_t>(TagNumber(tags, kCopyGroupSizeTag)));
    copies.push_back({snapshot, TagValue(tags, kFollowedTag), of});
  }
  std::ranges::stable_sort(copies, {}, [](const Copy& copy) { return copy.of.order(); });
  return copies;
}

const Copy* FindCopy(const std::vector<Copy>& copies, const std::string& followed,
                     const BackupInfo& of) {
  const uint64_t order = NumberOfGlobalId(of.id());
  auto it =
      std::ranges::lower_bound(copies, order, {}, [](const Copy& one) { return one.of.order(); });
  for (; it != copies.end() && it->of.order() == order; ++it) {
    if (it->followed == followed && it->of.series() == of.series()) return &*it;
  }
  return nullptr;
}

absl::StatusOr<std::vector<Copy>> ListCopies(Cluster& cluster) {
  SP_ASSIGN_OR_RETURN(const std::vector<Volume> snapshots, cluster.Snapshots());
  return CopiesAmong(snapshots);
}

std::set<std::string> OriginsOf(const std::vector<Volume>& volumes) {
  std::set<std::string> origins;
  for (const Volume& volume : volumes) origins.insert(TagValue(volume.tags(), kOriginTag));
  return origins;
}

std::string Groups::KeyOf(const BackupInfo& info) {
  return ClusterOf(info.series()) + " " + info.group();
}

void Groups::Add(const BackupInfo& info) { members_[KeyOf(info)].insert(info.series()); }

bool Groups::IsWhole(const BackupInfo& info) const {
  const auto it = members_.find(KeyOf(info));
  return it != members_.end() && it->second.size() >= info.group_size();
}

Groups GroupsOf(const AllSeries& all) {
  Groups groups;
  for (const auto& [name, series] : all) {
    for (const BackupInfo& info : series.index.backups()) {
      if (IsGood(info)) groups.Add(info);
    }
  }
  return groups;
}

Groups GroupsOf(const std::vector<Copy>& copies, const std::string& followed) {
  Groups groups;
  for (const Copy& copy : copies) {
    if (copy.followed == followed) groups.Add(copy.of);
  }
  return groups;
}

bool CanBeFollowed(const Location& location, const std::string& series) {
  BackupInfo any;
  any.set_series(series);
  return !location.IsOwn(series) && !IsMetadata(any) && !IsSentBack(any);
}

bool IsFailingOver(const State& state, const std::string& key) {
  return std::ranges::any_of(state.jobs, [&](const auto& entry) {
    const BackupJob& job = entry.second;
    return job.request().kind() == JobKind::FAIL_OVER && job.location_key() == key && IsActive(job);
  });
}

bool IsFollowJob(const BackupJob& job, const std::string& key) {
  return job.request().kind() == JobKind::FOLLOW && job.location_key() == key &&
         job.state() != BackupJob::DONE;
}

absl::Status StartCopying(Cluster& cluster, const std::string& key, const BackupGroups& groups) {
  const auto add_jobs = [&](State& state) {
    const auto runs = [&](const auto& job) {
      return IsFollowJob(job.second, key) && job.second.error().empty();
    };
    for (const auto& group : groups) {
      if (std::ranges::count_if(state.jobs, runs) >= kFollowJobsMax) break;
      AddFollowJob(key, group, state);
    }
    return absl::OkStatus();
  };
  State trial = cluster.state();
  SP_RETURN_IF_ERROR(add_jobs(trial));
  return trial.last_job == cluster.state().last_job ? absl::OkStatus() : cluster.Update(add_jobs);
}

absl::Status StartFollowing(Cluster& cluster, const Location& location,
                            const std::function<uint64_t(const std::string& series)>& copied) {
  const Groups groups = GroupsOf(location.series());
  std::map<std::string, std::vector<const BackupInfo*>> missing;  // by group
  for (const auto& [name, series] : location.series()) {
    const BackupInfo* wanted = CanBeFollowed(location, name) ? WantedOf(series, groups) : nullptr;
    if (wanted == nullptr || wanted->order() <= copied(name)) continue;
    missing[Groups::KeyOf(*wanted)].push_back(wanted);
  }
  BackupGroups due;
  for (auto& [key, group] : missing) due.push_back(std::move(group));
  std::ranges::stable_sort(due, {}, [&](const auto& group) { return copied(group[0]->series()); });
  return StartCopying(cluster, location.key(), due);
}

}  // namespace storpool::backup
