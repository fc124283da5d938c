// Restores, follows and fails back: each downloads into a work volume, and only a complete one gets
// its final name.
#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/copies.h"
#include "lib/backup/bridge/task.h"
#include "lib/backup/bridge/work_volume.h"
#include "lib/backup/repository/download.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

bool HasCopy(const std::vector<Copy>& copies, const std::string& followed,
             const std::string& series, const std::string& id) {
  return std::ranges::any_of(copies, [&](const Copy& copy) {
    return copy.followed == followed && copy.of.series() == series && copy.of.id() == id;
  });
}

absl::StatusOr<std::vector<Copy>> ListCopies(Cluster& cluster) {
  SP_ASSIGN_OR_RETURN(const std::vector<Volume> snapshots, cluster.Snapshots());
  return CopiesAmong(snapshots);
}

BackupJob::Item ItemOf(const BackupInfo& info) {
  BackupJob::Item item;
  item.set_volume(info.volume());
  item.set_backup(info.id());
  item.set_series(info.series());
  return item;
}

absl::Status ResolveRestore(const Slice& slice) {
  const BackupJobCreateRequest& request = slice.job.request();
  if (const std::string& name = request.target().name(); !name.empty()) {
    const absl::Status taken = slice.cluster.Find(name).status();
    if (taken.ok()) return absl::AlreadyExistsError(name + " exists; restore under another name");
    if (!absl::IsNotFound(taken)) return taken;
  }
  SP_RETURN_IF_ERROR(slice.location.Refresh());
  if (absl::IsNotFound(FindBackup(slice.location.series(), request.backup()).status())) {
    SP_RETURN_IF_ERROR(slice.location.Refresh(/*thorough=*/true));
  }
  SP_ASSIGN_OR_RETURN(const BackupInfo info, FindBackup(slice.location.series(), request.backup()));
  *slice.job.add_items() = ItemOf(info);
  return absl::OkStatus();
}

// Checks all volumes before any is changed.
absl::Status ResolveFailBack(const Slice& slice) {
  SP_RETURN_IF_ERROR(slice.location.Refresh());
  SP_ASSIGN_OR_RETURN(const std::vector<Copy> copies, ListCopies(slice.cluster));
  const Groups groups = GroupsOf(slice.location.series());
  google::protobuf::RepeatedPtrField<BackupJob::Item> items;
  for (const std::string& name : slice.job.request().volumes()) {
    SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer found, slice.cluster.Find(name));
    const Volume& volume = found.volume();
    const std::string origin = SeriesOf(slice.cluster.uuid(), volume.id(), /*changes_only=*/false);
    const BackupInfo* newest = nullptr;
    for (const auto& [series_name, series] : slice.location.series()) {
      for (const BackupInfo& info : series.index.backups()) {
        if (info.origin_series() != origin) continue;
        if (newest == nullptr || info.created_seconds() >= newest->created_seconds())
          newest = &info;
      }
    }
    if (newest == nullptr) {
      return absl::NotFoundError(absl::StrCat("no changes of volume ", name,
                                              " were sent back; run 'site sendBack' at the other "
                                              "site first"));
    }
    if (HasCopy(copies, "", newest->series(), newest->id())) {
      return absl::AlreadyExistsError(
          absl::StrCat("volume ", name, " has failed back to backup ", newest->id(), " already"));
    }
    if (!newest->damaged() && !groups.IsWhole(*newest)) {
      return absl::UnavailableError(
          absl::StrCat("the changes of volume ", name, " or its group are still being uploaded"));
    }
    SP_RETURN_IF_ERROR(slice.cluster.CheckDetached(volume));
    BackupJob::Item& item = *items.Add() = ItemOf(*newest);
    item.set_volume(ByGlobalId(volume.global_id()));
    item.set_volume_id(volume.id());
  }
  *slice.job.mutable_items() = items;
  return absl::OkStatus();
}

// Keeps what the stale volume holds in a snapshot, then gives it the downloaded content.
absl::Status RevertStaleVolume(const Slice& slice) {
  Cluster& cluster = slice.cluster;
  SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer stale, cluster.Find(slice.item().volume()));
  SP_RETURN_IF_ERROR(cluster.CheckDetached(stale.volume()));
  SnapshotCreateRequest keep;
  keep.add_volumes()->set_volume(slice.item().volume());
  SetTag(*keep.mutable_tags(), "before-failback", slice.item().backup());
  SP_ASSIGN_OR_RETURN(const SnapshotCreateAnswer kept, cluster.Call(keep));
  VolumeRevertRequest revert;
  revert.set_name(slice.item().volume());
  revert.set_to_snapshot(slice.job.work().name());
  revert.set_revert_size(true);
  if (const absl::Status status = cluster.Call(revert).status(); !status.ok()) {
    // It must not wait for a detach, and then happen when nobody expects it.
    return absl::IsFailedPrecondition(status) ? absl::AbortedError(status.message()) : status;
  }
  AddResult(slice.job, absl::StrCat("volume ", stale.volume().name(),
                                    " has failed back; its former content is snapshot ",
                                    kept.snapshots(0).snapshot()));
  return absl::OkStatus();
}

absl::Status PublishWork(const Slice& slice, const Volume& work) {
  const BackupJobCreateRequest& request = slice.job.request();
  const bool fails_back = request.kind() == JobKind::FAIL_BACK;
  if (!work.snapshot()) SP_RETURN_IF_ERROR(slice.cluster.DetachByForce(work.name()));
  if (!work.snapshot() && (fails_back || request.as_snapshot())) {
    VolumeFreezeRequest freeze;
    freeze.set_name(work.name());
    SP_RETURN_IF_ERROR(slice.cluster.Call(freeze).status());
  }
  VolumeUpdateRequest update;
  update.set_name(work.name());
  update.set_snapshot(fails_back || request.as_snapshot());
  update.set_rename(fails_back ? absl::StrCat("failback@", work.id()) : request.target().name());
  SetTag(*update.mutable_tags(), kWorkTag, "");
  if (fails_back) SP_RETURN_IF_ERROR(RevertStaleVolume(slice));
  SP_RETURN_IF_ERROR(slice.cluster.Call(update).status());
  if (fails_back) return absl::OkStatus();
  AddResult(slice.job,
            absl::StrCat(request.as_snapshot() ? "snapshot " : "volume ", update.rename(),
                         update.rename().empty() ? "" : " ", "is ~", work.global_id()));
  return absl::OkStatus();
}

class DownloadTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    if (slice.job.items().empty() && !Follows(slice)) {
      const bool restores = slice.job.request().kind() == JobKind::RESTORE;
      SP_RETURN_IF_ERROR(restores ? ResolveRestore(slice) : ResolveFailBack(slice));
    }
    if (!slice.HasItem()) return true;
    if (download_ == nullptr) {
      SP_ASSIGN_OR_RETURN(const bool is_needed, Begin(slice));
      if (!is_needed) return slice.FinishItem();
    }
    while (download_ != nullptr && !download_->done()) {
      SP_ASSIGN_OR_RETURN(const uint64_t stored_bytes, download_->Step());
      SP_RETURN_IF_ERROR(slice.Transferred(stored_bytes));
      slice.job.set_offset_bytes(download_->position());
      if (slice.IsOver() && !download_->done()) return false;
    }
    download_.reset();
    target_.reset();
    slice.job.set_offset_bytes(slice.job.size_bytes());
    SP_RETURN_IF_ERROR(slice.cluster.Save(slice.job));
    SP_RETURN_IF_ERROR(Follows(slice) ? TakeCopy(slice) : PublishWork(slice, work_));
    return slice.FinishItem();
  }

 private:
  static bool Follows(const Slice& slice) { return slice.job.request().kind() == JobKind::FOLLOW; }

  // Returns false if an earlier attempt has completed the item. Leaves `download_` empty if only
  // the last steps are left.
  absl::StatusOr<bool> Begin(const Slice& slice) {
    BackupJob& job = slice.job;
    const absl::StatusOr<VolumeInfoAnswer> known =
        slice.cluster.Find(ByGlobalId(job.work().global_id()));
    if (!known.ok() && !absl::IsNotFound(known.status())) return known.status();
    const bool is_usable = known.ok() && known->volume().name() == job.work().name();
    if (known.ok() && !is_usable && !Follows(slice)) {
      if (TagValue(known->volume().tags(), kWorkTag).empty()) return false;
    }
    std::vector<Copy> copies;
    if (job.request().kind() != JobKind::FAIL_BACK) {
      SP_ASSIGN_OR_RETURN(copies, ListCopies(slice.cluster));
    }
    const BackupJob::Item& item = slice.item();
    if (Follows(slice) && HasCopy(copies, slice.location.key(), item.series(), item.backup())) {
      return false;
    }
    SP_ASSIGN_OR_RETURN(const Manifest manifest, ReadManifest(slice));
    info_ = manifest.info();
    if (!is_usable) {
      job.clear_work();
      job.clear_offset_bytes();
      job.set_size_bytes(info_.size_bytes());
      SP_ASSIGN_OR_RETURN(const BackupJob::Work work, PrepareWork(slice, manifest, copies));
      *job.mutable_work() = work;
      SP_RETURN_IF_ERROR(slice.cluster.Save(job));
    }
    SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer work, slice.cluster.Find(job.work().name()));
    work_ = work.volume();
    // The job's record is no proof: the role operate can write it.
    if (TagValue(work_.tags(), Follows(slice) ? kReplicaTag : kWorkTag).empty()) {
      return absl::InvalidArgumentError("the job's record is malformed");
    }
    if (job.offset_bytes() < info_.size_bytes()) SP_RETURN_IF_ERROR(OpenDownload(slice, manifest));
    return true;
  }

  absl::StatusOr<Manifest> ReadManifest(const Slice& slice) {
    SP_RETURN_IF_ERROR(slice.location.RefreshIfNeeded());
    repository_ = slice.location.repository();
    SP_ASSIGN_OR_RETURN(const Series series, repository_->ReadSeries(slice.item().series()));
    const BackupInfo* info = series.Find(slice.item().backup());
    const std::string subject = "backup " + slice.item().backup();
    if (info == nullptr) return absl::NotFoundError(subject + " was deleted");
    if (info->unfinished()) return absl::UnavailableError(subject + " is still being uploaded");
    // It holds the cluster's secret, which only the role admin may read.
    if (IsMetadata(*info) || info->origin_series().ends_with("/metadata")) {
      return absl::InvalidArgumentError(
          subject + " is of metadata; restore it to a file with 'storpool_bridge restore'");
    }
    return repository_->ReadManifest(series.name, info->number());
  }

  absl::Status OpenDownload(const Slice& slice, const Manifest& manifest) {
    const BackupJob::Work& work = slice.job.work();
    DownloadStart start;
    if (!work.start().empty()) {
      const auto snapshot = slice.cluster.Find(ByGlobalId(work.start()));
      if (absl::IsNotFound(snapshot.status())) {
        slice.job.clear_work();
        SP_RETURN_IF_ERROR(slice.cluster.Save(slice.job));
        return absl::UnavailableError("the snapshot that the download builds on was deleted");
      }
      if (!snapshot.ok()) return snapshot.status();
      start.list_data = slice.cluster.ChangesOf(work.start());
      start.size_bytes = snapshot->volume().size_bytes();
      start.is_origin = work.start_is_origin();
      if (work.start_number() == info_.number() ||
          std::ranges::count(manifest.ancestors(), work.start_number()) > 0) {
        start.ancestor = work.start_number();
      }
    }
    SP_RETURN_IF_ERROR(slice.cluster.DetachByForce(work.name()));
    SP_ASSIGN_OR_RETURN(target_, AttachedImage::Open(slice.cluster, work_));
    SP_ASSIGN_OR_RETURN(download_, Download::Begin(*repository_, manifest, start, target_->image(),
                                                   slice.job.offset_bytes()));
    return absl::OkStatus();
  }

  absl::Status TakeCopy(const Slice& slice) const {
    SnapshotCreateRequest create;
    SnapshotCreateRequest::One& one = *create.add_volumes();
    one.set_volume(work_.name());
    one.set_name(absl::StrCat(info_.volume(), "@", info_.id()));
    AddCopyTags(info_, slice.location.key(), *create.mutable_tags());
    const absl::Status status = slice.cluster.Call(create).status();
    if (!absl::IsAlreadyExists(status) && !absl::IsInvalidArgument(status)) return status;
    one.clear_name();  // It is taken, or too long.
    return slice.cluster.Call(create).status();
  }

  std::shared_ptr<Repository> repository_;
  BackupInfo info_;
  Volume work_;
  std::unique_ptr<AttachedImage> target_;
  std::unique_ptr<Download> download_;
};

}  // namespace

std::unique_ptr<Task> MakeDownloadTask() { return std::make_unique<DownloadTask>(); }

}  // namespace storpool::backup
