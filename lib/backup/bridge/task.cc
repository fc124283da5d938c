// Slices, and the tasks that touch no volume: refresh, verify and delete.
#include "lib/backup/bridge/task.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/repository/verifier.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/size.h"

namespace storpool::backup {
namespace {

class RefreshTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    SP_RETURN_IF_ERROR(slice.location.Refresh(/*thorough=*/true));
    return true;
  }
};

class VerifyTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    if (repository_ == nullptr) SP_RETURN_IF_ERROR(Begin(slice));
    while (!left_.empty()) {
      if (verifier_ == nullptr) {
        verifier_ =
            std::make_unique<Verifier>(*repository_, left_.back(), slice.job.request().read_data());
      }
      SP_ASSIGN_OR_RETURN(const uint64_t stored_bytes, verifier_->Step());
      SP_RETURN_IF_ERROR(slice.Transferred(stored_bytes));
      if (verifier_->done()) SP_RETURN_IF_ERROR(FinishSeries(slice));
      if (slice.IsOver()) return false;
    }
    if (problems_ == 0) {
      AddResult(slice.job, absl::StrCat("backups verified: ", backups_, "; no damage was found"));
      return true;
    }
    return absl::DataLossError(
        absl::StrCat(problems_ == 1 ? "" : absl::StrCat(problems_, " problems, first "),
                     first_problem_, "; new backups do not depend on damaged objects"));
  }

 private:
  absl::Status Begin(const Slice& slice) {
    SP_RETURN_IF_ERROR(slice.location.Refresh(/*thorough=*/true));
    const auto& volumes = slice.job.request().volumes();
    const auto is_wanted = [&](const BackupInfo& info) {
      return std::ranges::count(volumes, info.volume()) > 0;
    };
    for (const auto& [name, series] : slice.location.series()) {
      if (volumes.empty() || std::ranges::any_of(series.index.backups(), is_wanted)) {
        left_.push_back(name);
      }
    }
    if (left_.empty()) {
      return absl::NotFoundError(volumes.empty() ? "there are no backups at this location"
                                                 : "there is no backup of volume " + volumes[0]);
    }
    slice.job.clear_results();
    repository_ = slice.location.repository();
    return absl::OkStatus();
  }

  absl::Status FinishSeries(const Slice& slice) {
    const Series& series = verifier_->series();
    backups_ += series.index.backups_size();
    for (const std::string& problem : verifier_->problems()) {
      slice.cluster.Log(env::LogLevel::kError, problem);
      AddResult(slice.job, problem);
      if (problems_++ == 0) first_problem_ = problem;
    }
    const bool may_write =
        ClusterOf(series.name) == slice.cluster.uuid() && !slice.location.record().paused();
    if (may_write && verifier_->marks_changed()) {
      SP_ASSIGN_OR_RETURN(Location::Change change, slice.location.BeginChange(series.name));
      verifier_->Mark(change.series.index);
      SP_RETURN_IF_ERROR(slice.location.Commit(change, slice.job));
    } else {
      slice.location.Remember(series);
    }
    verifier_.reset();
    left_.pop_back();
    return absl::OkStatus();
  }

  std::shared_ptr<Repository> repository_;
  std::vector<std::string> left_;
  std::unique_ptr<Verifier> verifier_;
  int backups_ = 0, problems_ = 0;
  std::string first_problem_;
};

class DeleteTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    BackupJob& job = slice.job;
    if (!slice.HasItem()) SP_RETURN_IF_ERROR(Resolve(slice));
    const int64_t due = std::max(
        job.request().at_seconds(),
        job.started_seconds() + static_cast<int64_t>(job.request().after_seconds() & UINT32_MAX));
    const bool is_delayed = job.request().at_seconds() != 0 || job.request().after_seconds() != 0;
    if (is_delayed && slice.cluster.now_seconds() < due) {
      job.set_not_before_seconds(due);
      return false;
    }
    const BackupJob::Item& item = slice.item();
    if (ClusterOf(item.series()) != slice.cluster.uuid()) {
      return absl::InvalidArgumentError(
          absl::StrCat("only the cluster that made backup ", item.backup(), " can delete it"));
    }
    SP_RETURN_IF_ERROR(slice.location.RefreshIfNeeded());
    SP_ASSIGN_OR_RETURN(Location::Change change, slice.location.BeginChange(item.series()));
    // An index without it may be a predecessor's, which was never accepted; so commit in any case.
    if (const BackupInfo* info = change.series.Find(item.backup())) {
      SP_RETURN_IF_ERROR(CheckAge(slice, *info));
      SP_RETURN_IF_ERROR(slice.cluster.Save(job));
      EraseBackups(change.series.index,
                   [&](const BackupInfo& one) { return one.id() == item.backup(); });
    }
    SP_RETURN_IF_ERROR(slice.location.Commit(change, job));
    // Its snapshot would never be the base of another backup.
    const absl::StatusOr<VolumeInfoAnswer> snapshot = slice.cluster.Find(ByGlobalId(item.backup()));
    if (snapshot.ok() && TagValue(snapshot->volume().tags(), kUploadTag) == slice.location.key()) {
      slice.cluster.Delete(snapshot->volume()).IgnoreError();  // A user may have attached it.
    }
    return true;
  }

 private:
  static absl::Status Resolve(const Slice& slice) {
    SP_RETURN_IF_ERROR(slice.location.Refresh());
    SP_ASSIGN_OR_RETURN(const BackupInfo info,
                        FindBackup(slice.location.series(), slice.job.request().backup()));
    slice.job.set_item(slice.job.items_size());
    BackupJob::Item& item = *slice.job.add_items();
    item.set_volume(info.volume());
    item.set_backup(info.id());
    item.set_series(info.series());
    return absl::OkStatus();
  }

  static absl::Status CheckAge(const Slice& slice, const BackupInfo& info) {
    const int64_t min_age = slice.location.settings().min_age_seconds;
    const bool is_young = slice.cluster.now_seconds() < info.created_seconds() + min_age;
    if (min_age == 0 || info.unfinished() || !is_young) return absl::OkStatus();
    return absl::PermissionDeniedError(
        absl::StrCat("backup ", info.id(), " is younger than the MIN_AGE_DAYS of this location, ",
                     FormatSeconds(min_age)));
  }
};

}  // namespace

absl::Status Slice::Transferred(uint64_t stored_bytes) const {
  job.set_transferred_bytes(job.transferred_bytes() + stored_bytes);
  location.Charge(stored_bytes);
  const Duration wait = std::min(location.free_at(), end) - cluster.host().clock().Now();
  return wait > Duration() ? cluster.host().Sleep(wait) : absl::OkStatus();
}

bool Slice::FinishItem() const {
  job.set_item(job.item() + 1);
  job.clear_offset_bytes();
  job.clear_size_bytes();
  job.clear_work();
  return !HasItem();
}

std::unique_ptr<Task> MakeTask(JobKind::Kind kind) {
  switch (kind) {
    case JobKind::BACKUP:
    case JobKind::SEND_BACK:
      return MakeUploadTask();
    case JobKind::METADATA:
      return MakeMetadataTask();
    case JobKind::RESTORE:
    case JobKind::FOLLOW:
    case JobKind::FAIL_BACK:
      return MakeDownloadTask();
    case JobKind::FAIL_OVER:
      return MakeFailOverTask();
    case JobKind::VERIFY:
      return std::make_unique<VerifyTask>();
    case JobKind::DELETE:
      return std::make_unique<DeleteTask>();
    case JobKind::REFRESH:
      return std::make_unique<RefreshTask>();
    default:
      return nullptr;
  }
}

}  // namespace storpool::backup
