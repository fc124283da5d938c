// The last step of a failback, which changes the volumes.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/failback.h"
#include "lib/backup/bridge/work_volume.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"

namespace storpool::backup {
namespace {

struct Stale {
  Volume volume;
  bool is_reverted = false;  // by this job, which was then interrupted
};

// Snapshots may have been taken since, by a schedule or for the backup that the failback makes due.
absl::StatusOr<bool> DescendsFrom(Cluster& cluster, std::string parent, const std::string& work) {
  while (!parent.empty() && NumberOfGlobalId(parent) > NumberOfGlobalId(work)) {
    const absl::StatusOr<VolumeInfoAnswer> snapshot = cluster.Find(ByGlobalId(parent));
    if (absl::IsNotFound(snapshot.status())) return false;
    if (!snapshot.ok()) return snapshot.status();
    parent = snapshot->parent_global_id();
  }
  return parent == work;
}

// The volume of an item. Unless it was reverted already, nobody has used it since the job began.
absl::StatusOr<Stale> FindUnused(const Slice& slice, int index) {
  const BackupJob::Item& item = slice.job.items(index);
  SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer info, slice.cluster.Find(item.volume()));
  SP_ASSIGN_OR_RETURN(const bool is_reverted, DescendsFrom(slice.cluster, info.parent_global_id(),
                                                           item.work().global_id()));
  Stale stale = {info.volume(), is_reverted};
  if (is_reverted) return stale;
  const std::string& id = stale.volume.global_id();
  const auto target = std::ranges::find(slice.job.targets(), id, &BackupJob::Target::global_id);
  SP_RETURN_IF_ERROR(target == slice.job.targets().end()
                         ? slice.cluster.CheckDetached(stale.volume)
                         : CheckUnused(slice.cluster, stale.volume, *target));
  return stale;
}

absl::Status CheckRoomForTags(const Volume& volume) {
  const int needed =
      TagValue(volume.tags(), kFailedBackTag).empty() + TagValue(volume.tags(), kDueTag).empty();
  if (std::cmp_less_equal(volume.tags_size() + needed, kTagsPerVolumeMax)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("a failback adds ", needed, " tags to volume ",
                                                 volume.name(),
                                                 ", which has too many; remove some first"));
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
    SetTag(*update.mutable_tags(), kDueTag, slice.location.key());
    SP_RETURN_IF_ERROR(slice.cluster.Call(update).status());
    AddResult(slice.job,
              absl::StrCat("the new volume ", item.volume(), " holds ", slice.Describe(changes)));
    return absl::OkStatus();
  }
  SP_ASSIGN_OR_RETURN(const Stale stale, FindUnused(slice, index));
  std::string kept_in = "a snapshot with the tag before-failback";
  if (!stale.is_reverted) {
    SP_ASSIGN_OR_RETURN(kept_in, Revert(slice.cluster, item));
  }
  VolumeUpdateRequest record;
  record.set_name(item.volume());
  AddFailedBackTag(changes, *record.mutable_tags());
  // Its newest backup, which the next failover would take, lacks all work of the second site.
  SetTag(*record.mutable_tags(), kDueTag, slice.location.key());
  SP_RETURN_IF_ERROR(slice.cluster.Call(record).status());
  VolumeUpdateRequest update =
      Publication(work.name(), absl::StrCat("failback@", NumberOfGlobalId(work.global_id())));
  update.set_snapshot(true);
  SP_RETURN_IF_ERROR(slice.cluster.Call(update).status());
  const std::string subject = "volume " + stale.volume.name();
  AddResult(slice.job, absl::StrCat(subject, " holds ", slice.Describe(changes)));
  AddResult(slice.job, absl::StrCat(subject, " has failed back; its former content is ", kept_in));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<bool> ApplyFailBack(const Slice& slice) {
  BackupJob& job = slice.job;
  SP_RETURN_IF_ERROR(slice.location.RefreshIfNeeded());
  std::vector<std::pair<int, BackupInfo>> left;
  int unchanged = 0;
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
    if (item.volume_id() == 0) {
      ++unchanged;
      continue;
    }
    SP_ASSIGN_OR_RETURN(const Stale now, FindUnused(slice, i));
    if (now.is_reverted) continue;
    ++unchanged;
    SP_RETURN_IF_ERROR(CheckRoomForTags(now.volume));
    // Another job may have overtaken this one, which must not undo that.
    if (HasFailedBackTo(now.volume, *changes) &&
        TagValue(now.volume.tags(), kFailedBackTag) != item.failed_back()) {
      return absl::AlreadyExistsError(
          absl::StrCat("volume ", now.volume.name(), " has failed back by another job meanwhile"));
    }
  }
  const bool was_interrupted = unchanged < job.items_size();
  SP_ASSIGN_OR_RETURN(const bool is_confirmed, ConfirmFailBack(slice));
  if (!is_confirmed && was_interrupted) {
    return absl::AbortedError(
        "this job was interrupted after it had changed a volume, and its changes are no longer the "
        "latest; run 'site failBack' again");
  }
  if (!is_confirmed) return false;
  for (const auto& [index, changes] : left) {
    const absl::Status status = Apply(slice, index, changes);
    if (status.ok()) continue;
    if (index == 0 || absl::IsCancelled(status)) return status;
    return absl::Status(status.code(),
                        absl::StrCat(status.message(), "; the volumes before ", changes.volume(),
                                     " have failed back, and the same command does the rest"));
  }
  AddResult(job,
            "a backup follows; keep the other site's volumes until 'backup list' here shows a new "
            "backup of each, made by this cluster, as ok");
  return true;
}

}  // namespace storpool::backup
