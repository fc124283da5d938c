// Backs up snapshots and metadata. Each slice commits, so an upload resumes after its last one.
#include <algorithm>
#include <cstring>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/task.h"
#include "lib/backup/repository/upload.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/schedules.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/size.h"

namespace storpool::backup {
namespace {

constexpr int kParentsTried = 8;
constexpr uint64_t kPackBytesMin = uint64_t{256} << 10;

// Whether another site has sent back changes that need this backup.
bool IsOrigin(const BackupInfo& info, const AllSeries& all) {
  return std::ranges::any_of(all, [&](const auto& series) {
    return std::ranges::any_of(series.second.index.backups(), [&](const BackupInfo& changes) {
      return changes.origin_id() == info.id() && changes.origin_series() == info.series();
    });
  });
}

// Drops what the job's schedule keeps no longer. Damaged backups do not count, and go once they are
// older than all that are kept. Other backups stay until a user deletes them.
void ApplyRetention(const Slice& slice, Index& index) {
  BackupRetention retention;  // Without fields it keeps the newest, which suits SEND_BACK.
  const auto schedule = slice.cluster.state().schedules.find(slice.job.schedule());
  if (schedule != slice.cluster.state().schedules.end()) {
    retention = schedule->second.retention();
  } else if (slice.job.request().kind() != JobKind::SEND_BACK) {
    return;
  }
  std::map<uint64_t, int64_t> counted;  // their times, by order
  for (const BackupInfo& info : index.backups()) {
    if (info.schedule() != slice.job.schedule() || !IsGood(info)) continue;
    counted[info.order()] = info.slot_seconds();
  }
  std::vector<int64_t> times;
  times.reserve(counted.size());
  for (const auto& [order, time] : counted) times.push_back(time);
  const std::vector<bool> retained = Retained(retention, times);
  std::set<uint64_t> kept;
  size_t at = 0;
  for (const auto& [order, time] : counted) {
    if (retained[at++]) kept.insert(order);
  }
  const int64_t min_age = slice.location.settings().min_age_seconds;
  EraseBackups(index, [&](const BackupInfo& info) {
    if (info.schedule() != slice.job.schedule() || kept.empty()) return false;
    if (min_age > 0 && slice.cluster.now_seconds() < info.created_seconds() + min_age) return false;
    if (!IsGood(info)) return info.order() < *kept.begin();
    return !kept.contains(info.order()) && !IsOrigin(info, slice.location.series());
  });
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
  EraseBackups(change.series.index,
               [&](const BackupInfo& one) { return one.unfinished() || one.id() == info.id(); });
  *change.series.index.add_backups() = info;
  slice.job.set_size_bytes(info.size_bytes());
  slice.job.set_offset_bytes(info.unfinished() ? manifest.next_offset_bytes() : info.size_bytes());
  if (info.unfinished()) {
    SP_RETURN_IF_ERROR(slice.location.Checkpoint(change, slice.job));
    return false;
  }
  SP_RETURN_IF_ERROR(slice.location.Commit(change, slice.job,
                                           [&](Index& index) { ApplyRetention(slice, index); }));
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
  if (known == nullptr || known->damaged()) return std::nullopt;
  if (known->created_seconds() != wanted.created_seconds()) {
    return absl::AlreadyExistsError(absl::StrCat("another snapshot was backed up as ", wanted.id(),
                                                 " before metadata was restored"));
  }
  absl::StatusOr<Manifest> manifest = repository.ReadManifest(series.name, known->number());
  if (IsDamage(manifest.status())) return std::nullopt;
  if (!manifest.ok()) return manifest.status();
  return std::optional(*std::move(manifest));
}

class UploadTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    if (!slice.HasItem()) return true;
    SP_RETURN_IF_ERROR(slice.location.RefreshIfNeeded());
    if (snapshot_ == nullptr) SP_RETURN_IF_ERROR(Open(slice));
    SP_ASSIGN_OR_RETURN(Location::Change change, slice.location.BeginChange(info_.series()));
    SP_ASSIGN_OR_RETURN(Manifest manifest, StartingPoint(slice, change.series));
    const UploadOptions options = {.snapshot = snapshot_->image(),
                                   .list_changes = slice.cluster.ChangesOf(info_.id()),
                                   .origin = origin_,
                                   .should_stop = [&] { return slice.IsOver(); }};
    SP_ASSIGN_OR_RETURN(const bool finished, UploadAndCommit(slice, change, options, manifest));
    if (!finished) return false;
    snapshot_.reset();
    return slice.FinishItem();
  }

 private:
  absl::Status Open(const Slice& slice) {
    const BackupJob& job = slice.job;
    const BackupJob::Item& item = slice.item();
    SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer found,
                        slice.cluster.Find(ByGlobalId(item.backup())));
    const Volume& snapshot = found.volume();
    if (!snapshot.snapshot()) return absl::InvalidArgumentError("only snapshots can be uploaded");
    const bool changes_only = job.request().kind() == JobKind::SEND_BACK;
    info_.Clear();
    info_.set_id(snapshot.global_id());
    info_.set_series(SeriesOf(slice.cluster.uuid(), item.volume_id(), changes_only));
    info_.set_order(snapshot.id());
    info_.set_volume(item.volume());
    info_.set_snapshot(snapshot.name());
    info_.set_template_name(snapshot.template_name());
    info_.set_created_seconds(snapshot.created_seconds());
    info_.set_size_bytes(snapshot.size_bytes());
    CopyUserTags(snapshot.tags(), *info_.mutable_tags());
    info_.set_group(job.items(0).backup());
    info_.set_group_size(job.items_size());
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
    if (changes_only) SP_RETURN_IF_ERROR(FindOrigin(slice, volume));
    SP_ASSIGN_OR_RETURN(snapshot_, AttachedImage::Open(slice.cluster, snapshot));
    return absl::OkStatus();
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
    if (IsValidInfo(info_) && !info_.origin_id().empty()) return absl::OkStatus();
    return absl::InvalidArgumentError(
        absl::StrCat("the tags of snapshot ", copy->volume().name(), " were changed"));
  }

  absl::StatusOr<Manifest> StartingPoint(const Slice& slice, const Series& series) const {
    Repository& repository = *slice.location.repository();
    SP_ASSIGN_OR_RETURN(std::optional<Manifest> earlier, EarlierAttempt(repository, series, info_));
    if (earlier.has_value()) return *std::move(earlier);
    SP_ASSIGN_OR_RETURN(const PackSurvey survey, PackSurvey::Take(repository, series));
    int tried = 0;
    for (auto it = series.index.backups().rbegin(); it != series.index.backups().rend(); ++it) {
      if (it->unfinished() || it->order() > info_.order() || ++tried > kParentsTried) continue;
      const absl::StatusOr<Manifest> parent = ReadIfAncestor(slice, *it);
      if (parent.ok()) return BeginManifest(info_, *parent, survey);
      const absl::Status& why = parent.status();
      if (!IsDamage(why) && !absl::IsNotFound(why) && !absl::IsInvalidArgument(why)) return why;
    }
    return BeginManifest(info_);
  }

  absl::StatusOr<Manifest> ReadIfAncestor(const Slice& slice, const BackupInfo& parent) const {
    const std::string name = ByGlobalId(parent.id());
    SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer snapshot, slice.cluster.Find(name));
    // A span that a shrink drops from a list of changes would show the origin's data again.
    const bool has_same_origin = parent.origin_id() == info_.origin_id() &&
                                 (origin_.empty() || parent.size_bytes() == info_.size_bytes());
    if (snapshot.volume().created_seconds() != parent.created_seconds() || !has_same_origin) {
      return absl::NotFoundError("it is of another snapshot");
    }
    const uint64_t last_block = (info_.size_bytes() - 1) / kBlockBytes * kBlockBytes;
    SP_RETURN_IF_ERROR(slice.cluster.ChangesOf(info_.id())(name, last_block).status());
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
                        slice.location.BeginChange(MetadataSeriesOf(uuid)));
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
