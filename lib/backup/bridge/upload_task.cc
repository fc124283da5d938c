// Backs up snapshots and metadata. Each slice commits, so an upload resumes after its last one.
#include <algorithm>
#include <cstring>
#include <optional>
#include <ranges>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/retention.h"
#include "lib/backup/bridge/task.h"
#include "lib/backup/repository/upload.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/size.h"

namespace storpool::backup {
namespace {

constexpr int kParentsTried = 8;
constexpr uint64_t kPackBytesMin = uint64_t{256} << 10;

Location::Prune RetentionOf(const Slice& slice) {
  return [&slice](const Series& series) {
    return Expired(slice.cluster, slice.location, series, slice.job.schedule());
  };
}

// Lets a failover tell which of two clusters has backed up a volume of this name last.
void AddPositionsOfOthers(const Location& location, BackupInfo& info) {
  constexpr int kOthersMax = 8;
  for (const auto& [name, series] : location.series()) {
    if (location.IsOwn(name) || series.index.backups().empty()) continue;
    const BackupInfo& newest = *series.index.backups().rbegin();
    if (newest.volume() != info.volume() || IsSentBack(newest)) continue;
    if (info.after_size() == kOthersMax) return;
    BackupInfo::Position& position = *info.add_after();
    position.set_series(name);
    position.set_order(newest.order());
  }
}

// The job may be from before a copy of the cluster was found, which has the same ids.
void MoveToBranch(uint32_t branch, BackupJob& job) {
  for (BackupJob::Item& item : *job.mutable_items()) {
    const std::string id = BackupIdOf(item.backup(), branch);
    if (id != item.backup()) job.clear_item();
    item.set_backup(id);
  }
}

// Continues `manifest`, and commits it. Returns whether it is finished.
absl::StatusOr<bool> UploadAndCommit(const Slice& slice, Location::Change& change,
                                     UploadOptions options, Manifest& manifest) {
  Repository& repository = *slice.location.repository();
  const BackupInfo& info = manifest.info();
  if (info.unfinished()) {
    options.number = change.number;
    options.on_pack = [&](uint64_t stored_bytes) { return slice.Transferred(stored_bytes); };
    // A pack is sent at full speed, so a low limit needs small ones.
    if (const uint64_t limit = slice.location.record().bandwidth_bytes(); limit != 0) {
      options.pack_bytes = std::clamp(limit, kPackBytesMin, options.pack_bytes);
    }
    SP_RETURN_IF_ERROR(Upload(repository, options, manifest));
    SP_RETURN_IF_ERROR(
        repository.Write(ObjectName(kManifests, info.series(), info.number()), manifest));
  }
  // A damaged backup of the same snapshot stays until this one is finished.
  EraseBackups(change.series.index, [&](const BackupInfo& one) {
    return one.unfinished() || (one.id() == info.id() && !info.unfinished());
  });
  *change.series.index.add_backups() = info;
  slice.job.set_size_bytes(info.size_bytes());
  slice.job.set_offset_bytes(info.unfinished() ? manifest.next_offset_bytes() : info.size_bytes());
  if (info.unfinished()) {
    SP_RETURN_IF_ERROR(slice.location.Checkpoint(change, slice.job));
    return false;
  }
  SP_RETURN_IF_ERROR(slice.location.Commit(change, &slice.job, RetentionOf(slice)));
  if (const BackupInfo* kept = change.series.Find(info.id()); kept != nullptr && kept->damaged()) {
    return absl::UnavailableError("objects were lost during the upload");
  }
  AddResult(slice.job, absl::StrCat("backup ", info.id(), " of ", info.volume(), ": uploaded ",
                                    FormatSize(info.uploaded_bytes())));
  return true;
}

// The manifest of an earlier attempt at this backup, finished or not.
absl::StatusOr<std::optional<Manifest>> EarlierAttempt(Repository& repository, const Series& series,
                                                       const BackupInfo& wanted) {
  const BackupInfo* known = series.Find(wanted.id());
  if (known == nullptr) return std::nullopt;
  for (const BackupInfo& info : series.index.backups()) {
    if (info.unfinished() && info.id() == wanted.id()) known = &info;
  }
  if (known->created_seconds() != wanted.created_seconds()) {
    return absl::AlreadyExistsError(
        absl::StrCat("another snapshot was backed up as ", wanted.id(), "; make a new backup"));
  }
  if (known->damaged() || known->origin_id() != wanted.origin_id()) return std::nullopt;
  absl::StatusOr<Manifest> manifest = repository.ReadManifest(series.name, known->number());
  if (IsDamage(manifest.status())) return std::nullopt;
  if (!manifest.ok()) return manifest.status();
  return std::optional(*std::move(manifest));
}

class UploadTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    SP_RETURN_IF_ERROR(slice.location.RefreshIfNeeded());
    MoveToBranch(slice.location.record().branch(), slice.job);
    if (!slice.HasItem()) return true;
    if (info_.id() != slice.item().backup()) snapshot_.reset();
    const absl::Status opened = snapshot_ == nullptr ? Open(slice) : absl::OkStatus();
    if (absl::IsNotFound(opened) && WasUploaded(slice)) return slice.FinishItem();
    SP_RETURN_IF_ERROR(opened);
    SP_ASSIGN_OR_RETURN(Location::Change change,
                        slice.location.BeginUpload(info_.series(), slice.job));
    SP_ASSIGN_OR_RETURN(Manifest manifest, StartingPoint(slice, change.series));
    // Only for a slice, so that nobody waits long to delete it.
    std::unique_ptr<AttachedImage> parent;
    const UploadOptions options = {
        .snapshot = snapshot_->image(),
        .list_changes = slice.cluster.ChangesOf(SnapshotIdOf(info_.id())),
        .open_parent = [&] { return OpenParent(slice, SnapshotIdOf(manifest.since()), parent); },
        .origin = origin_,
        .should_stop = [&] { return slice.IsOver(); }};
    const absl::StatusOr<bool> finished = UploadAndCommit(slice, change, options, manifest);
    if (absl::IsInvalidArgument(finished.status()) && !origin_.empty() &&
        absl::IsInvalidArgument(CheckDescendsFrom(slice, origin_))) {
      snapshot_.reset();  // A merge has separated it from its origin: it begins again, whole.
      return false;
    }
    if (!finished.ok() || !*finished) return finished;
    parent.reset();
    snapshot_.reset();
    if (!slice.FinishItem()) return false;
    // The earlier members have kept their last whole group until now. An error only delays this.
    for (int i = 0; i + 1 < info_.group_volumes_size(); ++i) {
      const std::string series =
          SeriesOf(slice.cluster.uuid(), info_.group_volumes(i), IsSentBack(info_));
      PruneSeries(slice.location, series, RetentionOf(slice)).IgnoreError();
    }
    return true;
  }

 private:
  // Before metadata went back.
  static bool WasUploaded(const Slice& slice) {
    const bool is_sent_back = slice.job.request().kind() == JobKind::SEND_BACK;
    const BackupInfo* info =
        slice.location.Find(SeriesOf(slice.cluster.uuid(), slice.item().volume_id(), is_sent_back),
                            slice.item().backup());
    return info != nullptr && IsGood(*info);
  }

  absl::Status Open(const Slice& slice) {
    const BackupJob& job = slice.job;
    const BackupJob::Item& item = slice.item();
    SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer found,
                        slice.cluster.Find(ByGlobalId(SnapshotIdOf(item.backup()))));
    const Volume& snapshot = found.volume();
    if (!snapshot.snapshot()) return absl::InvalidArgumentError("only snapshots can be uploaded");
    const bool changes_only = job.request().kind() == JobKind::SEND_BACK;
    info_.Clear();
    info_.set_id(item.backup());
    info_.set_series(SeriesOf(slice.cluster.uuid(), item.volume_id(), changes_only));
    info_.set_order(NumberOfGlobalId(item.backup()));
    info_.set_volume(item.volume());
    info_.set_snapshot(snapshot.name());
    info_.set_template_name(snapshot.template_name());
    info_.set_created_seconds(snapshot.created_seconds());
    info_.set_size_bytes(snapshot.size_bytes());
    CopyUserTags(snapshot.tags(), *info_.mutable_tags());
    info_.set_group(job.items(0).backup());
    info_.set_group_size(job.items_size());
    for (const BackupJob::Item& member : job.items()) info_.add_group_volumes(member.volume_id());
    info_.set_schedule(job.schedule());
    info_.set_slot_seconds(job.slot_seconds());
    info_.set_exported(!job.request().snapshot().empty());
    if (!IsValidInfo(info_)) return absl::InvalidArgumentError("the job's record is malformed");
    Volume volume;
    if (snapshot.on_volume() != 0) {
      const absl::StatusOr<VolumeInfoAnswer> of = slice.cluster.Find(found.on_volume());
      if (of.ok()) volume = of->volume();
      if (!of.ok() && !absl::IsNotFound(of.status())) return of.status();
    }
    CopyUserTags(volume.tags(), *info_.mutable_volume_tags());
    *info_.mutable_volume_limits() = volume.limits();
    // The volume may be gone by now, but then the snapshot may still tell.
    if (const std::string owner = volume.project().empty() ? snapshot.project() : volume.project();
        !owner.empty()) {
      SP_ASSIGN_OR_RETURN(const bool takes_owners, slice.cluster.TakesOwners());
      if (takes_owners) info_.set_project(owner);
    }
    AddPositionsOfOthers(slice.location, info_);
    if (changes_only) SP_RETURN_IF_ERROR(FindOrigin(slice, volume));
    SP_ASSIGN_OR_RETURN(snapshot_, AttachedImage::Open(slice.cluster, snapshot));
    return absl::OkStatus();
  }

  static std::optional<ParentSnapshot> OpenParent(const Slice& slice, const std::string& id,
                                                  std::unique_ptr<AttachedImage>& attached) {
    const absl::StatusOr<VolumeInfoAnswer> found = slice.cluster.Find(ByGlobalId(id));
    if (!found.ok()) return std::nullopt;
    attached = AttachedImage::Open(slice.cluster, found->volume()).value_or(nullptr);
    if (attached == nullptr) return std::nullopt;
    return ParentSnapshot{attached->image(), slice.cluster.ChangesOf(id),
                          found->volume().size_bytes()};
  }

  // kInvalidArgument if the snapshot does not.
  absl::Status CheckDescendsFrom(const Slice& slice, const std::string& ancestor) const {
    const uint64_t last_block = (info_.size_bytes() - 1) / kBlockBytes * kBlockBytes;
    return slice.cluster.ChangesOf(SnapshotIdOf(info_.id()))(ancestor, last_block).status();
  }

  absl::Status FindOrigin(const Slice& slice, const Volume& volume) {
    origin_ = ByGlobalId(TagValue(volume.tags(), kOriginTag));
    const absl::StatusOr<VolumeInfoAnswer> copy = slice.cluster.Find(origin_);
    if (absl::IsNotFound(copy.status())) {
      return absl::InvalidArgumentError(absl::StrCat(
          "volume ", info_.volume(),
          " was not created by a failover, or the snapshot that it "
          "came from was deleted; back it up, and restore that backup at the other site"));
    }
    if (!copy.ok()) return copy.status();
    info_.set_origin_series(SeriesOfTag(TagValue(copy->volume().tags(), kCopySeriesTag)));
    info_.set_origin_id(TagValue(copy->volume().tags(), kCopyIdTag));
    info_.set_origin_order(NumberOfGlobalId(info_.origin_id()));
    if (!IsValidInfo(info_) || info_.origin_id().empty() || info_.origin_series().empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat("the tags of snapshot ", copy->volume().name(), " were changed"));
    }
    SP_ASSIGN_OR_RETURN(
        const std::string fault,
        FaultOfBackup(*slice.location.repository(), info_.origin_series(), info_.origin_id()));
    // A move, rebase or revert separates a volume from the snapshot that it was cloned from.
    const absl::Status descends = CheckDescendsFrom(slice, origin_);
    if (!descends.ok() && !absl::IsInvalidArgument(descends)) return descends;
    if (fault.empty() && descends.ok()) return absl::OkStatus();
    AddResult(
        slice.job,
        absl::StrCat("all of volume ", info_.volume(), " is sent, because ",
                     fault.empty() ? "it was moved, rebased, reverted or merged after the failover"
                                   : "what it has failed over to is lost: " + fault));
    info_.clear_origin_id();
    origin_.clear();
    return absl::OkStatus();
  }

  absl::StatusOr<Manifest> StartingPoint(const Slice& slice, const Series& series) const {
    Repository& repository = *slice.location.repository();
    SP_ASSIGN_OR_RETURN(std::optional<Manifest> earlier, EarlierAttempt(repository, series, info_));
    if (earlier.has_value()) return *std::move(earlier);
    SP_ASSIGN_OR_RETURN(const PackSurvey survey, PackSurvey::Take(repository, series));
    // The changes since an ancestor are listed. Any other snapshot must be read and compared.
    for (const bool needs_ancestor : {true, false}) {
      int tried = 0;
      for (const BackupInfo& one : series.index.backups() | std::views::reverse) {
        if (one.unfinished() || one.order() > info_.order()) continue;
        if (!slice.location.IsOfThisBranch(one.order())) break;
        // After a failback the volume descends from the backup that was failed over to.
        if (++tried > kParentsTried && !slice.location.IsOrigin(one)) continue;
        const absl::StatusOr<Manifest> parent = ReadParent(slice, one, needs_ancestor);
        if (parent.ok()) return BeginManifest(info_, *parent, survey);
        const absl::Status& why = parent.status();
        if (!IsDamage(why) && !absl::IsNotFound(why) && !absl::IsInvalidArgument(why)) return why;
      }
    }
    return BeginManifest(info_);
  }

  absl::StatusOr<Manifest> ReadParent(const Slice& slice, const BackupInfo& parent,
                                      bool needs_ancestor) const {
    const std::string name = ByGlobalId(SnapshotIdOf(parent.id()));
    SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer snapshot, slice.cluster.Find(name));
    // A span that a shrink drops from a list of changes would show the origin's data again.
    const bool has_same_origin = parent.origin_id() == info_.origin_id() &&
                                 (origin_.empty() || parent.size_bytes() == info_.size_bytes());
    if (snapshot.volume().created_seconds() != parent.created_seconds() || !has_same_origin) {
      return absl::NotFoundError("it is of another snapshot");
    }
    if (needs_ancestor) SP_RETURN_IF_ERROR(CheckDescendsFrom(slice, name));
    return slice.location.repository()->ReadManifest(parent.series(), parent.number());
  }

  std::unique_ptr<AttachedImage> snapshot_;
  BackupInfo info_;
  std::string origin_;  // for SEND_BACK: the local copy of the origin
};

class MetadataTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    SP_RETURN_IF_ERROR(slice.location.RefreshIfNeeded());
    const std::string& uuid = slice.cluster.uuid();
    SP_ASSIGN_OR_RETURN(Location::Change change,
                        slice.location.BeginUpload(MetadataSeriesOf(uuid), slice.job));
    SP_ASSIGN_OR_RETURN(const std::string copy, slice.cluster.host().CopyOfMetadata());
    BackupInfo info;
    info.set_id(absl::StrCat("metadata-", uuid.substr(0, 8), "-", change.number));
    info.set_series(change.series.name);
    info.set_order(change.number);
    info.set_volume("(metadata)");
    info.set_created_seconds(slice.cluster.now_seconds());
    info.set_size_bytes(copy.size());
    info.set_schedule(slice.job.schedule());
    info.set_slot_seconds(slice.job.slot_seconds());
    if (!IsValidInfo(info)) return absl::InvalidArgumentError("the job's record is malformed");
    SnapshotChangesAnswer all;
    all.add_ranges()->set_size_bytes(copy.size());
    all.set_next_offset_bytes(copy.size());
    const auto copy_out = [&](const std::vector<Transfer>& reads) {
      for (const Transfer& one : reads) {
        std::memcpy(one.data, copy.data() + one.range.begin, one.range.end - one.range.begin);
      }
      return absl::OkStatus();
    };
    Manifest manifest = BeginManifest(info);
    return UploadAndCommit(
        slice, change,
        {.snapshot = copy_out, .list_changes = [&](const std::string&, uint64_t) { return all; }},
        manifest);
  }
};

}  // namespace

std::unique_ptr<Task> MakeUploadTask() { return std::make_unique<UploadTask>(); }
std::unique_ptr<Task> MakeMetadataTask() { return std::make_unique<MetadataTask>(); }

}  // namespace storpool::backup
