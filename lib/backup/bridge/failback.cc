#include "lib/backup/bridge/failback.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/backup/bridge/copies.h"
#include "lib/backup/bridge/work_volume.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

// Of changes: a later failover comes first, then a later upload.
using Age = std::pair<uint64_t, uint64_t>;
Age AgeOf(const BackupInfo& changes) {
  return {std::max(changes.origin_order(), NumberOfGlobalId(changes.origin_id())), changes.order()};
}

struct Applied {
  std::string origin_series;
  Age age;
};

Applied AppliedTo(const Volume& volume) {
  const std::vector<std::string> parts =
      absl::StrSplit(TagValue(volume.tags(), kFailedBackTag), ':');
  Applied applied;
  if (parts.size() == 4 && absl::SimpleAtoi(parts[2], &applied.age.first) &&
      absl::SimpleAtoi(parts[3], &applied.age.second)) {
    applied.origin_series = parts[0] + "/" + parts[1];
  }
  return applied;
}

bool HasFailedBackTo(const Volume& volume, const BackupInfo& changes) {
  const Applied applied = AppliedTo(volume);
  return applied.origin_series == changes.origin_series() && AgeOf(changes) <= applied.age;
}

absl::Status CheckUnused(Cluster& cluster, const Volume& volume, const BackupJob::Target& target) {
  SP_RETURN_IF_ERROR(cluster.CheckDetached(volume));
  if (volume.next_generation() == target.next_generation()) return absl::OkStatus();
  return absl::AbortedError(absl::StrCat("volume ", volume.name(),
                                         " may have been written since this job was created; to "
                                         "fail back all the same, run 'site failBack' again"));
}

struct FailBackStep {
  std::string name;
  Volume volume;  // empty: it is created
  BackupInfo changes;
  int index = 0;  // in the request
};

class FailBackPlan {
 public:
  explicit FailBackPlan(const Slice& slice) : slice_(slice), request_(slice.job.request()) {}

  absl::Status Make() {
    SP_RETURN_IF_ERROR(slice_.location.Refresh());
    SP_ASSIGN_OR_RETURN(snapshots_, slice_.cluster.Snapshots());
    SP_ASSIGN_OR_RETURN(volumes_, slice_.cluster.Volumes());
    for (const auto& [name, series] : slice_.location.series()) {
      for (const BackupInfo& info : series.index.backups()) {
        if (IsSentBack(info) && !info.unfinished()) groups_.Add(info);
      }
    }
    absl::Status waiting;  // It does not wait for one volume if another cannot succeed.
    for (int i = 0; i < request_.volumes_size(); ++i) {
      FailBackStep step = {request_.volumes(i), {}, {}, i};
      SP_ASSIGN_OR_RETURN(step.volume, FindTarget(i));
      const absl::Status chosen = ChooseChanges(step);
      if (!chosen.ok() && !IsWaiting(chosen)) return chosen;
      waiting.Update(chosen);
      if (!chosen.ok()) continue;
      SP_ASSIGN_OR_RETURN(const bool was_applied, WasApplied(step));
      const std::string already = absl::StrCat("volume ", step.name, " has failed back to backup ",
                                               step.changes.id(), " already");
      if (was_applied) (request_.force() ? doubts : notes).push_back(already);
      if (was_applied && !request_.force()) continue;
      AddDoubts(step);
      steps.push_back(std::move(step));
    }
    SP_RETURN_IF_ERROR(waiting);
    if (steps.empty()) {
      return absl::AlreadyExistsError(
          notes.front() +
          "; run 'site sendBack' at the other site first, or add 'force' to apply it again");
    }
    if (std::ssize(steps) == request_.volumes_size()) NoteMissingMembers();
    return absl::OkStatus();
  }

  std::vector<FailBackStep> steps;
  std::vector<std::string> doubts, notes;

 private:
  absl::StatusOr<Volume> FindTarget(int index) const {
    BackupJob& job = slice_.job;
    // Metadata records the targets, except for a plan and in release 8d6c3c7.
    if (index >= job.targets_size()) {
      const absl::StatusOr<VolumeInfoAnswer> found = slice_.cluster.Find(request_.volumes(index));
      if (!found.ok() && !absl::IsNotFound(found.status())) return found.status();
      AddTarget(found.ok() ? found->volume() : Volume(), job);
    }
    const std::string& id = job.targets(index).global_id();
    const auto it = std::ranges::find(volumes_, id, &Volume::global_id);
    if (it != volumes_.end() || id.empty()) return id.empty() ? Volume() : *it;
    return absl::NotFoundError(
        absl::StrCat(request_.volumes(index), " is a snapshot, or was deleted"));
  }

  bool IsOfThisVolume(const BackupInfo& changes, const Volume& volume) const {
    return volume.id() != 0 &&
           (changes.origin_series() == SeriesOf(slice_.cluster.uuid(), volume.id(), false) ||
            changes.origin_series() == AppliedTo(volume).origin_series);
  }

  // Of a volume that was deleted, or of a cluster that was replaced.
  bool IsOfFormerVolume(const BackupInfo& changes, const std::string& name) const {
    const std::string& origin = changes.origin_series();
    return changes.volume() == name &&
           (!slice_.location.IsOwn(origin) ||
            std::ranges::count(volumes_, NumberOfSeries(origin), &Volume::id) == 0);
  }

  // With all of its group. A member that was sent back again later may have been replaced.
  bool IsComplete(const BackupInfo& changes) const {
    const auto has_arrived = [&](uint64_t volume) {
      const AllSeries& all = slice_.location.series();
      const auto series = all.find(SeriesOf(ClusterOf(changes.series()), volume, true));
      return series != all.end() &&
             std::ranges::any_of(series->second.index.backups(), [&](const BackupInfo& one) {
               return !one.unfinished() && one.order() >= NumberOfGlobalId(changes.group());
             });
    };
    if (changes.unfinished()) return false;
    if (changes.group_volumes().empty()) return groups_.IsWhole(changes);
    return std::ranges::all_of(changes.group_volumes(), has_arrived);
  }

  std::vector<const BackupInfo*> Candidates(const FailBackStep& step, bool needs_group) const {
    std::vector<const BackupInfo*> own, former;
    for (const auto& [name, series] : slice_.location.series()) {
      if (slice_.location.IsOwn(name) || !name.starts_with(request_.cluster())) continue;
      for (const BackupInfo& info : series.index.backups()) {
        if (info.origin_series().empty()) continue;
        // With force, what is still being uploaded does not count.
        if (request_.force() && (needs_group ? !IsComplete(info) : info.unfinished())) continue;
        if (IsOfThisVolume(info, step.volume)) own.push_back(&info);
        if (IsOfFormerVolume(info, step.name)) former.push_back(&info);
      }
    }
    if (own.empty() && former.empty() && needs_group) return Candidates(step, false);
    return own.empty() ? former : own;
  }

  absl::Status ChooseChanges(FailBackStep& step) {
    const BackupInfo* newest = nullptr;
    const BackupInfo* rival = nullptr;  // of another cluster, and neither older nor newer
    for (const BackupInfo* info : Candidates(step, /*needs_group=*/true)) {
      if (newest == nullptr) newest = info;
      const bool has_same_origin = info->origin_series() == newest->origin_series();
      if (has_same_origin && AgeOf(*info).first != AgeOf(*newest).first) {
        if (AgeOf(*info) < AgeOf(*newest)) continue;
        newest = info;
        rival = nullptr;
      } else if (ClusterOf(info->series()) != ClusterOf(newest->series())) {
        rival = info;
      } else if (info->order() > newest->order()) {
        newest = info;
      }
    }
    if (newest == nullptr) {
      return absl::NotFoundError(absl::StrCat("no changes of volume ", step.name,
                                              " were sent back; run 'site sendBack' at the other "
                                              "site first"));
    }
    if (rival != nullptr) {
      return absl::InvalidArgumentError(absl::StrCat(
          "two clusters have sent back volume ", step.name, ": choose with 'cluster ",
          newest->series().substr(0, 8), "' or 'cluster ", rival->series().substr(0, 8), "'"));
    }
    step.changes = *newest;
    const absl::Status is_last = CheckIsLast(step);
    if (is_last.ok() || !request_.force()) return is_last;
    doubts.push_back("a later 'site sendBack' of volume " + step.name + " is incomplete");
    return absl::OkStatus();
  }

  // Whether the changes are complete, and no later `site sendBack` of their volume was given.
  absl::Status CheckIsLast(const FailBackStep& step) const {
    const BackupInfo& changes = step.changes;
    const std::string subject = "what was sent back of volume " + step.name;
    const std::string remedy =
        "run 'site sendBack' there again, or add 'force' to use the last complete changes";
    const SendMark* mark = FindSendMark(slice_.location.send_marks(), changes.series());
    const bool is_marked =
        mark != nullptr &&
        (mark->order > changes.order() || (mark->order == changes.order() && changes.unfinished()));
    if (is_marked && !mark->is_running) {
      return absl::AbortedError(absl::StrCat(
          subject, " is incomplete: its upload was cancelled or has failed at cluster ",
          changes.series().substr(0, 8), "; ", remedy));
    }
    if (!is_marked && !changes.unfinished() && !IsInLaterGroup(changes)) return absl::OkStatus();
    BackupInfo all_uploads;  // It may be queued behind another.
    all_uploads.set_series(changes.series());
    return WhyIncomplete(slice_, all_uploads, subject, remedy);
  }

  // Release 0.2.0 sets no marks, but each member of a group lists all of them.
  bool IsInLaterGroup(const BackupInfo& changes) const {
    const auto is_later = [&](const BackupInfo& info) {
      return IsSentBack(info) && NumberOfGlobalId(info.group()) > changes.order() &&
             std::ranges::count(info.group_volumes(), NumberOfSeries(changes.series())) > 0;
    };
    return std::ranges::any_of(slice_.location.series(), [&](const auto& series) {
      return ClusterOf(series.first) == ClusterOf(changes.series()) &&
             std::ranges::any_of(series.second.index.backups(), is_later);
    });
  }

  absl::StatusOr<bool> WasApplied(const FailBackStep& step) const {
    const BackupInfo& changes = step.changes;
    if (HasFailedBackTo(step.volume, changes)) return true;
    // Release 8d6c3c7 has set no tag, and a restore of metadata undoes it.
    for (const Volume& snapshot : snapshots_) {
      if (step.volume.id() == 0 || TagValue(snapshot.tags(), kCopyIdTag) != changes.id() ||
          TagValue(snapshot.tags(), kCopySeriesTag) != SeriesAsTag(changes.series())) {
        continue;
      }
      SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer info,
                          slice_.cluster.Find(ByGlobalId(snapshot.global_id())));
      if (info.children() > 0 || snapshot.name().starts_with("failback@")) return true;
    }
    return false;
  }

  void NoteMissingMembers() {
    std::map<std::string, uint32_t> left;  // by group
    for (const FailBackStep& step : steps) {
      --left.try_emplace(Groups::KeyOf(step.changes), step.changes.group_size()).first->second;
    }
    for (const FailBackStep& step : steps) {
      if (std::exchange(left[Groups::KeyOf(step.changes)], 0) == 0) continue;
      notes.push_back(
          absl::StrCat("volume ", step.name, " was sent back with others that are not named here"));
    }
  }

  void AddDoubts(const FailBackStep& step) {
    const BackupInfo& changes = step.changes;
    const std::string subject =
        absl::StrCat("the changes of volume ", step.name, " in backup ", changes.id());
    if (changes.damaged())
      notes.push_back(subject + " are damaged; 'site sendBack' sends them again");
    if (step.volume.id() != 0 && !IsOfThisVolume(changes, step.volume)) {
      doubts.push_back(subject + " are of a former volume of this name");
    }
    if (HasFailedOverSince(changes)) {
      doubts.push_back(subject + " are from before its last failover; run 'site sendBack' first");
    }
    for (const auto& [name, series] : slice_.location.series()) {
      if (series.error.empty() || !name.ends_with("-changes")) continue;
      doubts.push_back(absl::StrCat("newer changes may exist: ", series.error));
    }
  }

  bool HasFailedOverSince(const BackupInfo& changes) const {
    const auto series = slice_.location.series().find(changes.origin_series());
    return series != slice_.location.series().end() &&
           std::ranges::any_of(series->second.index.backups(), [&](const BackupInfo& one) {
             return one.order() > AgeOf(changes).first && slice_.location.IsOrigin(one);
           });
  }

  const Slice& slice_;
  const BackupJobCreateRequest& request_;
  std::vector<Volume> volumes_, snapshots_;
  Groups groups_;
};

// The volume of an item. Unless it was reverted already, nobody has used it since the job began.
absl::StatusOr<VolumeInfoAnswer> FindUnused(const Slice& slice, int index) {
  const BackupJob::Item& item = slice.job.items(index);
  SP_ASSIGN_OR_RETURN(VolumeInfoAnswer stale, slice.cluster.Find(item.volume()));
  if (stale.parent_global_id() == item.work().global_id()) return stale;
  const std::string& id = stale.volume().global_id();
  const auto target = std::ranges::find(slice.job.targets(), id, &BackupJob::Target::global_id);
  SP_RETURN_IF_ERROR(target == slice.job.targets().end()
                         ? slice.cluster.CheckDetached(stale.volume())
                         : CheckUnused(slice.cluster, stale.volume(), *target));
  return stale;
}

void AddFailedBackTag(const BackupInfo& changes, Tags& tags) {
  SetTag(tags, kFailedBackTag,
         absl::StrCat(SeriesAsTag(changes.origin_series()), ":", AgeOf(changes).first, ":",
                      changes.order()));
}

// Returns where its former content is.
absl::StatusOr<std::string> Revert(Cluster& cluster, const BackupJob::Item& item) {
  SnapshotCreateRequest keep;
  keep.add_volumes()->set_volume(item.volume());
  SetTag(*keep.mutable_tags(), "before-failback", item.backup());
  SP_ASSIGN_OR_RETURN(const SnapshotCreateAnswer kept, cluster.Call(keep));
  VolumeRevertRequest revert;
  revert.set_name(item.volume());
  revert.set_to_snapshot(item.work().name());
  revert.set_revert_size(true);
  const absl::Status status = cluster.Call(revert).status();
  if (status.ok()) return "snapshot " + kept.snapshots(0).snapshot();
  // It must not wait for a detach, and then happen when nobody expects it.
  return absl::IsFailedPrecondition(status) ? absl::AbortedError(status.message()) : status;
}

absl::Status Apply(const Slice& slice, int index, const BackupInfo& changes) {
  const BackupJob::Item& item = slice.job.items(index);
  const BackupJob::Work& work = item.work();
  if (item.volume_id() == 0) {
    VolumeUpdateRequest update = Publication(work.name(), item.volume());
    AddSettings(changes, {}, update);
    AddFailedBackTag(changes, *update.mutable_tags());
    SP_RETURN_IF_ERROR(slice.cluster.Call(update).status());
    AddResult(slice.job,
              absl::StrCat("the new volume ", item.volume(), " holds ", slice.Describe(changes)));
    return absl::OkStatus();
  }
  SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer stale, FindUnused(slice, index));
  std::string kept_in = "a snapshot with the tag before-failback";
  if (stale.parent_global_id() != work.global_id()) {
    SP_ASSIGN_OR_RETURN(kept_in, Revert(slice.cluster, item));
  }
  VolumeUpdateRequest record;
  record.set_name(item.volume());
  AddFailedBackTag(changes, *record.mutable_tags());
  SP_RETURN_IF_ERROR(slice.cluster.Call(record).status());
  VolumeUpdateRequest update =
      Publication(work.name(), absl::StrCat("failback@", NumberOfGlobalId(work.global_id())));
  update.set_snapshot(true);
  SP_RETURN_IF_ERROR(slice.cluster.Call(update).status());
  const std::string subject = "volume " + stale.volume().name();
  AddResult(slice.job, absl::StrCat(subject, " holds ", slice.Describe(changes)));
  AddResult(slice.job, absl::StrCat(subject, " has failed back; its former content is ", kept_in));
  return absl::OkStatus();
}

class FailBackPlanTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    FailBackPlan plan(slice);
    SP_RETURN_IF_ERROR(plan.Make());
    for (const std::string& doubt : plan.doubts) AddResult(slice.job, "needs force: " + doubt);
    for (const std::string& note : plan.notes) AddResult(slice.job, note);
    for (const FailBackStep& step : plan.steps) {
      const absl::Status detached =
          step.volume.id() == 0 ? absl::OkStatus() : slice.cluster.CheckDetached(step.volume);
      if (!detached.ok())
        AddResult(slice.job, absl::StrCat("would be refused: ", detached.message()));
      AddResult(slice.job, absl::StrCat(step.volume.id() == 0 ? "a new volume " : "volume ",
                                        step.name, " would get ", slice.Describe(step.changes)));
    }
    return true;
  }
};

}  // namespace

absl::Status ResolveFailBack(const Slice& slice) {
  FailBackPlan plan(slice);
  SP_RETURN_IF_ERROR(plan.Make());
  SP_RETURN_IF_ERROR(CheckDoubts(slice.job, plan.doubts));
  google::protobuf::RepeatedPtrField<BackupJob::Item> items;
  for (const FailBackStep& step : plan.steps) {
    const bool exists = step.volume.id() != 0;
    if (exists) {
      SP_RETURN_IF_ERROR(CheckUnused(slice.cluster, step.volume, slice.job.targets(step.index)));
    }
    BackupJob::Item& item = *items.Add();
    item.set_volume(exists ? ByGlobalId(step.volume.global_id()) : step.name);
    item.set_volume_id(step.volume.id());
    item.set_backup(step.changes.id());
    item.set_series(step.changes.series());
    item.set_failed_back(TagValue(step.volume.tags(), kFailedBackTag));
  }
  *slice.job.mutable_items() = items;
  for (const std::string& doubt : plan.doubts) AddResult(slice.job, "forced: " + doubt);
  for (const std::string& note : plan.notes) AddResult(slice.job, note);
  return absl::OkStatus();
}

absl::StatusOr<bool> ApplyFailBack(const Slice& slice) {
  BackupJob& job = slice.job;
  SP_RETURN_IF_ERROR(slice.location.RefreshIfNeeded());
  std::vector<std::pair<int, BackupInfo>> left;
  for (int i = 0; i < job.items_size(); ++i) {
    const BackupJob::Item& item = job.items(i);
    const auto work = slice.cluster.Find(ByGlobalId(item.work().global_id()));
    if (!work.ok() && !absl::IsNotFound(work.status())) return work.status();
    const bool is_there = work.ok() && !work->volume().deleted();
    if (is_there && !IsWorkVolume(work->volume())) continue;  // It was applied.
    if (!is_there) {  // The upkeep has deleted it while the job had failed.
      job.mutable_items(i)->clear_work();
      job.set_item(i);
      return false;
    }
    const BackupInfo* changes = slice.location.Find(item.series(), item.backup());
    if (changes == nullptr) return absl::NotFoundError("backup " + item.backup() + " was deleted");
    left.emplace_back(i, *changes);
    if (item.volume_id() == 0) continue;
    SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer now, FindUnused(slice, i));
    if (now.parent_global_id() == item.work().global_id()) continue;  // This job has reverted it.
    // Another job may have overtaken this one, which must not undo that.
    if (HasFailedBackTo(now.volume(), *changes) &&
        TagValue(now.volume().tags(), kFailedBackTag) != item.failed_back()) {
      return absl::AlreadyExistsError(absl::StrCat("volume ", now.volume().name(),
                                                   " has failed back by another job meanwhile"));
    }
  }
  for (const auto& [index, changes] : left) {
    const absl::Status status = Apply(slice, index, changes);
    if (status.ok()) continue;
    if (index == 0 || absl::IsCancelled(status)) return status;
    return absl::Status(status.code(),
                        absl::StrCat(status.message(), "; the volumes before ", changes.volume(),
                                     " have failed back, and the same command does the rest"));
  }
  return true;
}

std::unique_ptr<Task> MakeFailBackPlanTask() { return std::make_unique<FailBackPlanTask>(); }

}  // namespace storpool::backup
