// Restores, follows and fails back: each downloads into a work volume, and only a complete one gets
// its final name. A failback downloads for all its volumes before it changes the first.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/copies.h"
#include "lib/backup/bridge/failback.h"
#include "lib/backup/bridge/task.h"
#include "lib/backup/bridge/work_volume.h"
#include "lib/backup/repository/download.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/owners.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/size.h"

namespace storpool::backup {
namespace {

// Below feature level 6 the work volume joins the project only by its final name, and the quota
// would refuse that after the whole download.
absl::Status CheckQuotaOfTarget(const Slice& slice, uint64_t size_bytes) {
  const BackupJobCreateRequest& request = slice.job.request();
  const std::string& name = request.target().name();
  SP_ASSIGN_OR_RETURN(const ProjectListAnswer projects, slice.cluster.Projects());
  const ProjectInfo& one = ProjectOfName(projects, name);
  const ProjectAmounts &quota = one.project().quota(), &used = one.used();
  const auto exceeds = [](uint64_t limit, uint64_t sum) { return limit != 0 && sum > limit; };
  const char* word = exceeds(quota.objects(), used.objects() + 1) ? "objectQuota" : nullptr;
  if (request.as_snapshot()) {
    if (exceeds(quota.snapshot_bytes(), used.snapshot_bytes() + size_bytes)) word = "snapshotQuota";
  } else if (exceeds(quota.volume_bytes(), used.volume_bytes() + size_bytes)) {
    word = "quota";
  }
  if (word == nullptr) return absl::OkStatus();
  const std::string excess =
      absl::StrCat(" its ", word, " with the ", FormatSize(size_bytes), " of ", name,
                   "; see 'project ", one.project().name(), " info'");
  SP_ASSIGN_OR_RETURN(const bool is_allowed, slice.cluster.TakesOwners());
  if (!is_allowed) {
    return absl::ResourceExhaustedError("project " + one.project().name() + " would exceed" +
                                        excess);
  }
  AddResult(slice.job, "project " + one.project().name() + " exceeds" + excess);
  return absl::OkStatus();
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
  SP_RETURN_IF_ERROR(CheckQuotaOfTarget(slice, info.size_bytes()));
  BackupJob::Item& item = *slice.job.add_items();
  item.set_volume(info.volume());
  item.set_backup(info.id());
  item.set_series(info.series());
  return absl::OkStatus();
}

absl::Status PublishRestore(const Slice& slice, const Volume& work, const BackupInfo& info) {
  const BackupJobCreateRequest& request = slice.job.request();
  SP_ASSIGN_OR_RETURN(const ProjectListAnswer projects, slice.cluster.Projects());
  SP_RETURN_IF_ERROR(CheckProjectOfJob(projects, slice.job));
  VolumeUpdateRequest update = Publication(work.name(), request.target().name());
  update.set_snapshot(request.as_snapshot());
  if (request.with_settings()) AddSettings(info, request.target(), update);
  SP_RETURN_IF_ERROR(slice.cluster.Call(update).status());
  AddResult(slice.job,
            absl::StrCat(request.as_snapshot() ? "snapshot " : "volume ", update.rename(),
                         update.rename().empty() ? "" : " ", "is ~", work.global_id()));
  for (const std::string& line : LinesOfMissing(slice.job.missing())) AddResult(slice.job, line);
  return absl::OkStatus();
}

// So that it is a finding, and no new backup depends on it.
absl::Status RecordDamage(const Slice& slice, const std::string& object,
                          const absl::Status& error) {
  Location& location = slice.location;
  const std::optional<ParsedName> pack = ParseName(object);
  const std::string& name = pack.has_value() ? pack->series : slice.item().series();
  const auto mark = [&](Series& series) {
    if (pack.has_value() && !IsMissing(error)) MarkDamaged(pack->run, series.index);
  };
  if (location.IsOwn(name)) {
    SP_ASSIGN_OR_RETURN(Location::Change change, location.BeginChange(name));
    mark(change.series);
    return location.Commit(change, /*job=*/nullptr);
  }
  SP_ASSIGN_OR_RETURN(Series series, location.repository()->ReadSeries(name));
  mark(series);
  SP_RETURN_IF_ERROR(Audit::Run(*location.repository(), series).status());
  return location.ReportDamage(series);
}

class DownloadTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    if (slice.job.items().empty() && !Follows(slice)) {
      const bool restores = slice.job.request().kind() == JobKind::RESTORE;
      SP_RETURN_IF_ERROR(restores ? ResolveRestore(slice) : ResolveFailBack(slice));
    } else if (FailsBack(slice) && !has_run_ && slice.HasItem()) {
      SP_ASSIGN_OR_RETURN(const bool is_confirmed, ConfirmFailBack(slice));
      if (!is_confirmed) return false;
    }
    has_run_ = true;
    if (!slice.HasItem()) return FailsBack(slice) ? ApplyFailBack(slice) : true;
    if (download_ == nullptr) {
      SP_ASSIGN_OR_RETURN(const bool is_needed, Begin(slice));
      if (!is_needed) return FinishItem(slice);
    }
    while (download_ != nullptr && !download_->done()) {
      SP_ASSIGN_OR_RETURN(const uint64_t stored_bytes, Step(slice));
      SP_RETURN_IF_ERROR(slice.Transferred(stored_bytes));
      slice.job.set_offset_bytes(download_->position());
      if (slice.IsOver() && !download_->done()) return false;
    }
    download_.reset();
    target_.reset();
    slice.job.set_offset_bytes(slice.job.size_bytes());
    SP_RETURN_IF_ERROR(slice.cluster.Save(slice.job));
    SP_RETURN_IF_ERROR(Follows(slice) ? TakeCopy(slice) : CompleteWork(slice));
    return FinishItem(slice);
  }

 private:
  static bool FailsBack(const Slice& slice) {
    return slice.job.request().kind() == JobKind::FAIL_BACK;
  }
  static bool FinishItem(const Slice& slice) { return slice.FinishItem() && !FailsBack(slice); }

  absl::Status CompleteWork(const Slice& slice) const {
    if (!work_.snapshot()) SP_RETURN_IF_ERROR(slice.cluster.DetachByForce(work_.name()));
    if (!work_.snapshot() && MakesSnapshot(slice)) {
      VolumeFreezeRequest freeze;
      freeze.set_name(work_.name());
      SP_RETURN_IF_ERROR(slice.cluster.Call(freeze).status());
    }
    if (!FailsBack(slice)) return PublishRestore(slice, work_, info_);
    *slice.job.mutable_items(static_cast<int>(slice.job.item()))->mutable_work() = slice.job.work();
    return absl::OkStatus();
  }

  static bool Follows(const Slice& slice) { return slice.job.request().kind() == JobKind::FOLLOW; }

  absl::StatusOr<uint64_t> Step(const Slice& slice) {
    const BackupJobCreateRequest& request = slice.job.request();
    absl::StatusOr<uint64_t> read =
        download_->Step(request.partial() ? slice.job.mutable_missing() : nullptr);
    if (!download_->damage().ok()) {  // The job's own outcome matters more.
      RecordDamage(slice, download_->last_pack(), download_->damage()).IgnoreError();
    }
    const bool can_be_partial = request.kind() == JobKind::RESTORE && !request.as_snapshot();
    if (read.ok() || download_->damage().ok()) return read;
    const char* remedy = can_be_partial ? "; add 'partial' to restore the rest" : "";
    if (FailsBack(slice)) remedy = "; run 'site sendBack' at the other site again";
    if (Follows(slice)) remedy = "; back the volume up again at the first site";
    return absl::DataLossError(absl::StrCat(read.status().message(), remedy));
  }

  // Returns false if an earlier attempt has completed the item. Leaves `download_` empty if only
  // the last steps are left.
  absl::StatusOr<bool> Begin(const Slice& slice) {
    BackupJob& job = slice.job;
    if (slice.item().has_work()) return false;
    const absl::StatusOr<VolumeInfoAnswer> known =
        slice.cluster.Find(ByGlobalId(job.work().global_id()));
    if (!known.ok() && !absl::IsNotFound(known.status())) return known.status();
    const bool is_usable =
        known.ok() && known->volume().name() == job.work().name() &&
        (Follows(slice) || RestoresBefore(known->volume().id()) >= slice.cluster.restores());
    if (known.ok() && !is_usable && !Follows(slice)) {
      if (TagValue(known->volume().tags(), kWorkTag).empty()) return false;
    }
    std::vector<Copy> copies;
    if (job.request().kind() != JobKind::FAIL_BACK) {
      SP_ASSIGN_OR_RETURN(copies, ListCopies(slice.cluster));
    }
    info_.set_series(slice.item().series());
    info_.set_id(slice.item().backup());
    if (Follows(slice) && FindCopy(copies, slice.location.key(), info_) != nullptr) return false;
    SP_ASSIGN_OR_RETURN(const Manifest manifest, ReadManifest(slice));
    info_ = manifest.info();
    if (!is_usable) {
      job.clear_work();
      job.clear_offset_bytes();
      job.clear_missing();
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
    if (info == nullptr) {
      return absl::NotFoundError(
          subject + " was deleted, or its upload was given up; 'backup list' shows the others");
    }
    if (info->unfinished()) {
      SP_RETURN_IF_ERROR(slice.location.Refresh());
      return WhyIncomplete(slice, *info, subject, "restore another one from 'backup list'");
    }
    // It holds the cluster's secret, which only the role admin may read.
    if (IsMetadata(*info) || info->origin_series().ends_with("/metadata")) {
      return absl::InvalidArgumentError(
          subject + " is of metadata; restore it to a file with 'storpool_bridge restore'");
    }
    if (!slice.location.IsOwn(series.name)) {
      if (slice.location.Find(series.name, info->id()) == nullptr) slice.location.Remember(series);
      // It works without, as with credentials that may only read. The upkeep reports that.
      slice.location.AddHold(slice.location.HoldOn(*info, /*is_origin=*/false)).IgnoreError();
    }
    absl::StatusOr<Manifest> manifest = repository_->ReadManifest(series.name, info->number());
    if (IsDamage(manifest.status())) RecordDamage(slice, "", manifest.status()).IgnoreError();
    return manifest;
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

  bool has_run_ = false;
  std::shared_ptr<Repository> repository_;
  BackupInfo info_;
  Volume work_;
  std::unique_ptr<AttachedImage> target_;
  std::unique_ptr<Download> download_;
};

}  // namespace

std::unique_ptr<Task> MakeDownloadTask() { return std::make_unique<DownloadTask>(); }

}  // namespace storpool::backup
