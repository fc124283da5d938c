// Slices, and the tasks that touch no volume: refresh, verify and delete.
#include "lib/backup/bridge/task.h"

#include <algorithm>
#include <string>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/time/civil_time.h"
#include "lib/backup/bridge/retention.h"
#include "lib/backup/repository/verifier.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/size.h"

namespace storpool::backup {
namespace {

constexpr char kWaitingPayload[] = "storpool/waits-for-upload";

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
        verifier_ = std::make_unique<Verifier>(*repository_, left_.begin()->second,
                                               slice.job.request().read_data());
      }
      SP_ASSIGN_OR_RETURN(const uint64_t stored_bytes, verifier_->Step());
      SP_RETURN_IF_ERROR(slice.Transferred(stored_bytes));
      if (verifier_->done()) SP_RETURN_IF_ERROR(FinishSeries(slice));
      if (slice.IsOver()) return false;
    }
    if (const absl::Status status = slice.location.Refresh(); absl::IsCancelled(status)) {
      return status;  // It has reported what was found.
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
    const AllSeries& all = slice.location.series();
    for (const auto& [name, series] : all) {
      if (!volumes.empty() && std::ranges::none_of(series.index.backups(), is_wanted)) continue;
      left_.emplace(name, series);
      for (const BackupInfo& info : series.index.backups()) {
        const auto origin = all.find(info.origin_series());
        if (origin != all.end()) left_.insert(*origin);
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
    const bool may_write = slice.location.IsOwn(series.name) && !slice.location.record().paused();
    slice.location.Remember(series);
    if (may_write && verifier_->marks_changed()) {
      SP_ASSIGN_OR_RETURN(Location::Change change, slice.location.BeginChange(series.name));
      verifier_->Mark(change.series.index);
      const absl::Status status = slice.location.Commit(change, &slice.job);
      if (!absl::IsResourceExhausted(status)) SP_RETURN_IF_ERROR(status);
    } else if (!slice.location.IsOwn(series.name) && series.error.empty()) {
      const absl::Status status = slice.location.ReportDamage(series);
      if (!status.ok()) {
        AddResult(slice.job, absl::StrCat("verify at cluster ", series.name.substr(0, 8),
                                          " too, which cannot be told: ", status.message()));
      }
    }
    verifier_.reset();
    left_.erase(left_.begin());
    return absl::OkStatus();
  }

  std::shared_ptr<Repository> repository_;
  AllSeries left_;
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
    if (IsDelayed(job.request()) && slice.cluster.now_seconds() < due) {
      job.set_not_before_seconds(due);
      return false;
    }
    const BackupJob::Item& item = slice.item();
    if (!slice.location.IsOwn(item.series())) {
      return absl::InvalidArgumentError(
          absl::StrCat("only the cluster that made backup ", item.backup(), " can delete it"));
    }
    SP_RETURN_IF_ERROR(slice.location.RefreshIfNeeded());
    SP_ASSIGN_OR_RETURN(Location::Change change, slice.location.BeginChange(item.series()));
    // An index without it may be a predecessor's, which was never accepted; so commit in any case.
    const absl::Status status = slice.location.Commit(
        change, &job, [&](const Series& series) { return Choose(slice, series); });
    if (!absl::IsResourceExhausted(status) || slice.location.Find(item.series(), item.backup())) {
      SP_RETURN_IF_ERROR(status);
    }
    // Its snapshot would never be the base of another backup.
    if (!slice.location.IsOfThisBranch(NumberOfGlobalId(item.backup()))) return true;
    const absl::StatusOr<VolumeInfoAnswer> snapshot =
        slice.cluster.Find(ByGlobalId(SnapshotIdOf(item.backup())));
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

  static absl::StatusOr<BackupNumbers> Choose(const Slice& slice, const Series& series) {
    const BackupInfo* info = series.Find(slice.item().backup());
    if (info == nullptr) return BackupNumbers();
    if (IsTooYoung(slice.cluster, slice.location, *info)) {
      return absl::PermissionDeniedError(absl::StrCat(
          "backup ", info->id(), " is younger than the MIN_AGE_DAYS of this location, ",
          FormatSeconds(slice.location.settings().min_age_seconds)));
    }
    SP_RETURN_IF_ERROR(CheckUnneeded(slice, *info));
    SP_RETURN_IF_ERROR(slice.cluster.Save(slice.job));
    while (const Hold* hold = FindHold(slice.location.holds(), series.name, info->number())) {
      SP_RETURN_IF_ERROR(slice.location.DeleteHold(Hold(*hold)));
    }
    return BackupNumbers{info->number()};
  }

  static absl::Status CheckUnneeded(const Slice& slice, const BackupInfo& info) {
    const BackupJobCreateRequest& request = slice.job.request();
    std::string need = request.force() ? "" : slice.location.NeedOf(info);
    if (!need.empty()) need += "; add 'force' to delete it all the same";
    for (const auto& [id, job] : slice.cluster.state().jobs) {
      if (!IsDownload(job) || !IsActive(job) || job.location_key() != slice.location.key())
        continue;
      if (IsAbout(job, info)) need = absl::StrCat("job ", id, "; wait for it, or cancel it");
    }
    if (need.empty()) return absl::OkStatus();
    // Nobody waits for a delayed deletion, so it is retried.
    return {IsDelayed(request) ? absl::StatusCode::kUnavailable : absl::StatusCode::kAborted,
            absl::StrCat("backup ", info.id(), " is needed by ", need)};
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

std::string Slice::Describe(const BackupInfo& info) const {
  const int64_t age = cluster.now_seconds() - info.created_seconds();
  const bool is_shared = absl::IsInvalidArgument(FindBackup(location.series(), info.id()).status());
  return absl::StrCat("backup ", is_shared ? UniqueIdOf(info) : info.id(), " of ",
                      absl::FormatCivilTime(absl::CivilSecond(1970) + info.created_seconds()),
                      "Z, ", age < 0 ? "dated in the future" : FormatSeconds(age) + " old");
}

absl::Status CheckDoubts(const BackupJob& job, const std::vector<std::string>& doubts) {
  if (doubts.empty() || job.request().force()) return absl::OkStatus();
  return absl::AbortedError(absl::StrCat(
      doubts.front(), doubts.size() > 1 ? absl::StrCat(" (and ", doubts.size() - 1, " more)") : "",
      "; add 'plan' to see what each volume would get, and 'force' to accept that"));
}

absl::Status WhyIncomplete(const Slice& slice, const BackupInfo& info, const std::string& subject,
                           const std::string& remedy) {
  const auto ended = [&](const auto&... why) {
    return absl::AbortedError(absl::StrCat(subject, " is incomplete: ", why..., remedy));
  };
  bool is_known_to_run = false;  // It may only be waiting for its turn.
  if (slice.location.IsOwn(info.series())) {
    const BackupJob* upload = FindUpload(slice.cluster.state(), slice.location.key(), info);
    if (upload == nullptr) return ended("its upload was cancelled; ");
    if (!IsActive(*upload)) {
      return ended("its upload has failed: ", upload->error(), "; run 'backup job ", upload->id(),
                   " retry' and repeat this command, or ");
    }
    is_known_to_run = upload->error().empty();
  }
  const std::string patience = FormatSeconds(kUploadStalledSeconds);
  if (!is_known_to_run && slice.location.HasStalled(info)) {
    return ended("its upload has not advanced for ", patience, "; see 'backup status' at cluster ",
                 info.series().substr(0, 8), " and repeat this command once it goes on, or ");
  }
  absl::Status waiting = absl::UnavailableError(absl::StrCat(
      subject, " is still being uploaded, and this job fails if that stalls for ", patience));
  waiting.SetPayload(kWaitingPayload, absl::Cord());
  return waiting;
}

bool IsWaiting(const absl::Status& status) {
  return status.GetPayload(kWaitingPayload).has_value();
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
    case JobKind::PLAN_FAIL_OVER:
      return MakeFailOverTask();
    case JobKind::PLAN_FAIL_BACK:
      return MakeFailBackPlanTask();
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
