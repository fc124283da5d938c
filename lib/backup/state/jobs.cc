#include "lib/backup/state/jobs.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace storpool::backup {
namespace {

constexpr size_t kFinishedJobsKept = 100;
constexpr uint32_t kFailuresReported = 3;

}  // namespace

bool IsActive(const BackupJob& job) {
  return job.state() == BackupJob::QUEUED || job.state() == BackupJob::RUNNING;
}

bool IsAutomatic(const BackupJob& job) {
  return !job.schedule().empty() || job.request().kind() == JobKind::FOLLOW;
}

bool IsUpload(const BackupJob& job) {
  const JobKind::Kind kind = job.request().kind();
  return kind == JobKind::BACKUP || kind == JobKind::METADATA || kind == JobKind::SEND_BACK;
}

BackupJob& AddJob(State& state, BackupJob job) {
  // A failed upload stays until it is retried, cancelled or superseded: its snapshot may be the
  // only copy of a deleted volume.
  std::vector<uint64_t> finished;
  for (const auto& [id, one] : state.jobs) {
    if (!IsActive(one) && !NeedsAttention(one)) finished.push_back(id);
  }
  for (size_t i = 0; i + kFinishedJobsKept < finished.size(); ++i) state.jobs.erase(finished[i]);
  job.set_id(++state.last_job);
  return state.jobs[state.last_job] = std::move(job);
}

void ForgetSuperseded(const BackupJob& newer, State& state) {
  const auto is_covered = [&](const BackupJob::Item& old) {
    return std::ranges::any_of(newer.items(), [&](const BackupJob::Item& item) {
      return item.volume_id() == old.volume_id() &&
             NumberOfGlobalId(item.backup()) >= NumberOfGlobalId(old.backup());
    });
  };
  std::erase_if(state.jobs, [&](const auto& entry) {
    const BackupJob& old = entry.second;
    return old.state() == BackupJob::FAILED && IsUpload(old) &&
           old.request().kind() == newer.request().kind() &&
           old.location_key() == newer.location_key() &&
           std::ranges::all_of(old.items(), is_covered);
  });
}

SnapshotCreateRequest SnapshotsFor(const BackupJobCreateRequest& request, const std::string& key) {
  SnapshotCreateRequest create;
  for (const std::string& volume : request.volumes()) create.add_volumes()->set_volume(volume);
  *create.mutable_tags() = request.tags();
  SetTag(*create.mutable_tags(), kUploadTag, key);
  if (request.kind() == JobKind::SEND_BACK) SetTag(*create.mutable_tags(), kChangesTag, "yes");
  return create;
}

void AddItems(const SnapshotCreateAnswer& snapshots, BackupJob& job) {
  for (const SnapshotCreateAnswer::One& one : snapshots.snapshots()) {
    BackupJob::Item& item = *job.add_items();
    item.set_volume(one.volume());
    item.set_volume_id(NumberOfGlobalId(one.volume_global_id()));
    item.set_backup(one.snapshot_global_id());
  }
  // The items and snapshots have them now, and a record must stay small.
  job.mutable_request()->clear_volumes();
  job.mutable_request()->clear_tags();
}

void AddResult(BackupJob& job, const std::string& text) {
  constexpr int kResultsMax = 20;
  if (job.results_size() < kResultsMax) job.add_results(text);
  if (job.results_size() == kResultsMax) job.add_results("(any further lines are left out)");
}

std::string KindText(const BackupJob& job) {
  if (job.request().kind() == JobKind::METADATA) return "backup";
  std::string text = absl::AsciiStrToLower(JobKind::Kind_Name(job.request().kind()));
  std::ranges::replace(text, '_', ' ');
  return text;
}

std::string SubjectText(const BackupJob& job) {
  const BackupJobCreateRequest& request = job.request();
  if (request.kind() == JobKind::METADATA) return "metadata";
  if (!request.backup().empty()) return request.backup();
  std::vector<std::string> names(request.volumes().begin(), request.volumes().end());
  if (names.empty() && request.kind() != JobKind::FAIL_OVER) {
    std::ranges::transform(job.items(), std::back_inserter(names), &BackupJob::Item::volume);
  }
  constexpr size_t kListedMax = 3;
  if (names.size() <= kListedMax) return absl::StrJoin(names, ", ");
  return absl::StrCat(names[0], " and ", names.size() - 1, " more");
}

std::string StateText(const BackupJob& job) {
  if (IsActive(job) && !job.error().empty()) return "retrying";
  return absl::AsciiStrToLower(BackupJob::State_Name(job.state()));
}

int PercentDone(const BackupJob& job) {
  if (job.state() == BackupJob::DONE) return 100;
  const double of_item = static_cast<double>(job.offset_bytes()) /
                         static_cast<double>(std::max<uint64_t>(job.size_bytes(), 1));
  return static_cast<int>(
      std::min(100 * (job.item() + of_item) / std::max(job.items_size(), 1), 99.0));
}

bool NeedsAttention(const BackupJob& job) {
  if (IsActive(job)) return HasOutcome(job);
  return job.state() == BackupJob::FAILED && (IsUpload(job) || IsAutomatic(job));
}

bool HasOutcome(const BackupJob& job) {
  return !IsActive(job) || job.failures() >= kFailuresReported;
}

absl::Status OutcomeOf(const BackupJob& job) {
  if (job.state() == BackupJob::DONE) return absl::OkStatus();
  if (IsActive(job)) {
    return absl::AbortedError(absl::StrCat(job.error(), "; job ", job.id(),
                                           " keeps retrying until 'backup job ", job.id(),
                                           " cancel'"));
  }
  const auto code = static_cast<absl::StatusCode>(job.error_code());
  // It is the bridge that was refused, not the caller.
  if (code == absl::StatusCode::kPermissionDenied) return absl::InvalidArgumentError(job.error());
  return {code == absl::StatusCode::kOk ? absl::StatusCode::kInternal : code, job.error()};
}

absl::Status NoBridgeError(const BackupJob& job) {
  return absl::AbortedError(
      absl::StrCat("no storpool_bridge is running; job ", job.id(), " waits until one is started"));
}

std::string ClusterOf(const std::string& series) { return series.substr(0, series.find('/')); }

std::string UniqueIdOf(const BackupInfo& info) {
  const size_t dot = info.id().find('.');
  return dot == std::string::npos ? info.id() : info.series().substr(0, 8) + info.id().substr(dot);
}

bool IsGood(const BackupInfo& info) { return !info.unfinished() && !info.damaged(); }

bool IsMetadata(const BackupInfo& info) { return info.series().ends_with("/metadata"); }

std::string StateText(const BackupInfo& info) {
  if (!IsGood(info)) return info.damaged() ? "damaged" : "uploading";
  return info.origin_id().empty() ? "ok" : "changes";
}

}  // namespace storpool::backup
