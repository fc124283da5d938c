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

// The state's bucket holds 1 MiB, and a job's record 64 KiB.
constexpr size_t kFinishedJobsKept = 100, kFinishedBytesKept = 256 << 10;
constexpr size_t kResultBytesMax = 16 << 10;
constexpr uint32_t kFailuresReported = 3;

}  // namespace

bool IsActive(const BackupJob& job) {
  return job.state() == BackupJob::QUEUED || job.state() == BackupJob::RUNNING;
}

bool IsAutomatic(const BackupJob& job) {
  return !job.schedule().empty() || job.request().kind() == JobKind::FOLLOW;
}

bool WaitsForUpload(const BackupJob& job) {
  return IsActive(job) && !job.error().empty() && job.failures() == 0;
}

bool IsUpload(const BackupJob& job) {
  const JobKind::Kind kind = job.request().kind();
  return kind == JobKind::BACKUP || kind == JobKind::METADATA || kind == JobKind::SEND_BACK;
}

bool IsDownload(const BackupJob& job) {
  const JobKind::Kind kind = job.request().kind();
  return kind == JobKind::RESTORE || kind == JobKind::FOLLOW || kind == JobKind::FAIL_BACK;
}

bool IsPlan(const BackupJobCreateRequest& request) {
  return request.kind() == JobKind::PLAN_FAIL_OVER || request.kind() == JobKind::PLAN_FAIL_BACK;
}

bool IsDelayed(const BackupJobCreateRequest& request) {
  return request.at_seconds() != 0 || request.after_seconds() != 0;
}

bool IsAbout(const BackupJob& job, const BackupInfo& info) {
  if (job.items().empty()) return HasId(info, job.request().backup());
  return std::ranges::any_of(job.items(), [&](const BackupJob::Item& item) {
    return item.backup() == info.id() && (item.series().empty() || item.series() == info.series());
  });
}

const BackupJob* FindUpload(const State& state, const std::string& location_key,
                            const BackupInfo& info) {
  const BackupJob* found = nullptr;
  for (const auto& [id, job] : state.jobs) {
    if (job.state() == BackupJob::DONE || !IsUpload(job)) continue;
    if (job.location_key() != location_key || !IsAbout(job, info)) continue;
    if (found == nullptr || !IsActive(*found)) found = &job;
  }
  return found;
}

bool IsAbandoned(const State& state, const std::string& location_key, const BackupInfo& info) {
  return info.unfinished() && FindUpload(state, location_key, info) == nullptr;
}

bool NeedsBridgeLevel(const BackupJobCreateRequest& request) {
  return IsPlan(request) || !request.cluster().empty() || request.partial() ||
         request.with_settings();
}

absl::Status CheckBridgeKnows(const BackupJobCreateRequest& request, const BackupBridge& bridge) {
  if (!NeedsBridgeLevel(request) || bridge.level() >= kBridgeLevel) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "this option needs release 0.2.0 of storpool_bridge and storpool_metadata; upgrade them, and "
      "start the bridge");
}

BackupJob& AddJob(State& state, BackupJob job) {
  // A failed upload stays until it is retried, cancelled or superseded: its snapshot may be the
  // only copy of a deleted volume.
  std::vector<uint64_t> forgotten;
  size_t count = 0, bytes = 0;
  for (auto it = state.jobs.rbegin(); it != state.jobs.rend(); ++it) {
    if (IsActive(it->second) || NeedsAttention(it->second)) continue;
    bytes += it->second.ByteSizeLong();
    if (++count > kFinishedJobsKept || bytes > kFinishedBytesKept) forgotten.push_back(it->first);
  }
  for (const uint64_t id : forgotten) state.jobs.erase(id);
  job.set_id(++state.last_job);
  return state.jobs[state.last_job] = std::move(job);
}

std::string UnmarkedWarning(const BackupLocation& location, uint64_t job) {
  for (const BackupLocation::Send& send : location.unmarked()) {
    if (send.job() < job) continue;
    return absl::StrCat("the first site does not know yet of the last 'site sendBack' of volume ",
                        send.volume(), ", and 'site failBack' would apply older changes");
  }
  return "";
}

void ForgetSuperseded(const BackupJob& newer, State& state) {
  const auto is_repeated = [&](BackupJobCreateRequest old) {
    old.set_force(newer.request().force());
    return old.SerializeAsString() == newer.request().SerializeAsString();
  };
  const auto is_covered = [&](const BackupJob::Item& old) {
    return std::ranges::any_of(newer.items(), [&](const BackupJob::Item& item) {
      return item.volume_id() == old.volume_id() &&
             NumberOfGlobalId(item.backup()) >= NumberOfGlobalId(old.backup());
    });
  };
  std::erase_if(state.jobs, [&](const auto& entry) {
    const BackupJob& old = entry.second;
    if (old.state() != BackupJob::FAILED || old.location_key() != newer.location_key())
      return false;
    if (!IsUpload(old))
      return NeedsAttention(old) && !IsAutomatic(old) && is_repeated(old.request());
    return old.request().kind() == newer.request().kind() &&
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

void AddItems(const SnapshotCreateAnswer& snapshots, uint32_t branch, BackupJob& job) {
  for (const SnapshotCreateAnswer::One& one : snapshots.snapshots()) {
    BackupJob::Item& item = *job.add_items();
    item.set_volume(one.volume());
    item.set_volume_id(NumberOfGlobalId(one.volume_global_id()));
    item.set_backup(BackupIdOf(one.snapshot_global_id(), branch));
  }
  // The items and snapshots have them now, and a record must stay small.
  job.mutable_request()->clear_volumes();
  job.mutable_request()->clear_tags();
}

void AddTarget(const Volume& volume, BackupJob& job) {
  BackupJob::Target& target = *job.add_targets();
  target.set_global_id(volume.global_id());
  target.set_next_generation(volume.next_generation());
}

void AddResult(BackupJob& job, const std::string& text) {
  size_t bytes = 0;
  for (const std::string& line : job.results()) bytes += line.size();
  if (bytes >= kResultBytesMax) return;
  job.add_results(text);
  if (bytes + text.size() >= kResultBytesMax) job.add_results("(any further lines are left out)");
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
  if (IsActive(job) && !job.error().empty() && !WaitsForUpload(job)) return "retrying";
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
  // A warning about a job that kept failing must not end as if the job had succeeded.
  return job.state() == BackupJob::FAILED &&
         (IsUpload(job) || IsAutomatic(job) || job.failures() > kFailuresReported);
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

bool IsGood(const BackupInfo& info) { return !info.unfinished() && !info.damaged(); }

bool IsMetadata(const BackupInfo& info) { return info.series().ends_with("/metadata"); }

bool IsSentBack(const BackupInfo& info) { return info.series().ends_with("-changes"); }

std::string StateText(const BackupInfo& info) {
  if (!IsGood(info)) return info.damaged() ? "damaged" : "uploading";
  if (info.foreign()) return "foreign";
  return info.origin_id().empty() ? "ok" : "changes";
}

}  // namespace storpool::backup
