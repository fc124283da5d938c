#include "lib/backup/state/restores.h"

#include <algorithm>

#include "lib/backup/state/jobs.h"

namespace storpool::backup {
namespace {

// The job may have ended or been cancelled since. A retry starts it from its request.
void StopJob(BackupJob& job) {
  if (!IsUpload(job)) job.clear_items();
  job.clear_item();
  job.clear_work();
  job.clear_offset_bytes();
  job.clear_missing();
  if (!IsActive(job)) return;
  job.set_state(BackupJob::FAILED);
  job.set_error("metadata was restored, and does not know how this job ended");
  job.set_error_code(static_cast<int>(absl::StatusCode::kAborted));
}

}  // namespace

State AfterRestores(State state, uint64_t version) {
  const uint64_t restores = RestoresBefore(version);
  if (!state.version.has_value()) state.restores_at_creation = restores;
  // Without a record the restore may be long past, so only a job that could repeat stops anything.
  const bool has_jobs =
      std::ranges::any_of(state.jobs, [](const auto& job) { return IsActive(job.second); });
  const bool went_back = state.restores.value_or(has_jobs ? 0 : restores) != restores;
  state.restores = restores;
  if (!went_back) return state;
  for (auto& [key, location] : state.locations) {
    if (!location.paused()) location.set_restored(true);
    location.set_paused(true);
    location.clear_adopts_numbers();
  }
  for (auto& [name, schedule] : state.schedules) schedule.set_paused(schedule.location().empty());
  std::erase_if(state.jobs, [](const auto& entry) {
    const BackupJob& job = entry.second;
    const JobKind::Kind kind = job.request().kind();
    return IsActive(job) &&
           (IsAutomatic(job) || kind == JobKind::METADATA || kind == JobKind::REFRESH);
  });
  for (auto& [id, job] : state.jobs) {
    if (job.state() != BackupJob::DONE) StopJob(job);
  }
  return state;
}

std::string WhyPaused(const BackupLocation& location) {
  return location.restored() ? "metadata was restored, so its schedules may be outdated"
                             : "a copy of this cluster has written there, or metadata went back";
}

}  // namespace storpool::backup
