// storpool_backup.h.
#include <chrono>
#include <thread>

#include "absl/strings/str_cat.h"
#include "bindings/c/arguments.h"
#include "bindings/c/storpool_backup.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::capi {
namespace {

constexpr std::chrono::milliseconds kJobPoll{100};
constexpr int64_t kBridgeStartMs = 45'000;  // longer than the lease of one that has died
constexpr uint32_t kAttemptsAwaited = 3;

static_assert(SP_JOB_QUEUED == int{BackupJob::QUEUED} && SP_JOB_FAILED == int{BackupJob::FAILED});

sp_schedule ScheduleOf(const BackupSchedule& one) {
  const BackupRetention& keep = one.retention();
  return {one.name().c_str(),
          one.interval_seconds(),
          one.location().c_str(),
          one.templates().empty() ? "" : one.templates(0).c_str(),
          keep.last(),
          keep.hourly(),
          keep.daily(),
          keep.weekly(),
          keep.monthly(),
          one.metadata()};
}

BackupJobCreateRequest JobAt(const char* location, BackupJobCreateRequest::Kind kind) {
  BackupJobCreateRequest request;
  request.set_kind(kind);
  request.set_location(Text(location));
  return request;
}

int StartJob(sp_cluster* cluster, const BackupJobCreateRequest& request, uint64_t* job) {
  if (job == nullptr) return Missing("job");
  BackupJobAnswer answer;
  const int error = Command(cluster, request, answer);
  *job = answer.job().id();
  return error;
}

int ReadJob(sp_cluster* cluster, uint64_t id, BackupJobAnswer& answer) {
  BackupJobInfoRequest request;
  request.set_id(id);
  return Command(cluster, request, answer);
}

}  // namespace

extern "C" {

int sp_schedule_put(sp_cluster* cluster, const sp_schedule* schedule) {
  if (schedule == nullptr) return Missing("schedule");
  BackupScheduleChangeRequest request;
  BackupSchedule& one = *request.mutable_schedule();
  one.set_name(Text(schedule->name));
  one.set_interval_seconds(schedule->interval);
  one.set_location(Text(schedule->location));
  if (!Text(schedule->template_name).empty()) one.add_templates(schedule->template_name);
  one.set_metadata(schedule->metadata != 0);
  BackupRetention& keep = *one.mutable_retention();
  keep.set_last(schedule->keep_last);
  keep.set_hourly(schedule->keep_hourly);
  keep.set_daily(schedule->keep_daily);
  keep.set_weekly(schedule->keep_weekly);
  keep.set_monthly(schedule->keep_monthly);
  return Command(cluster, request);
}

int sp_schedule_list(sp_cluster* cluster, sp_schedule_visitor visit, void* context) {
  return VisitEach(cluster, BackupStatusRequest(), &BackupStatusAnswer::mutable_schedules,
                   ScheduleOf, visit, context);
}

int sp_schedule_delete(sp_cluster* cluster, const char* name) {
  BackupScheduleChangeRequest request;
  request.mutable_schedule()->set_name(Text(name));
  request.set_remove(true);
  return Command(cluster, request);
}

int sp_backup_list(sp_cluster* cluster, const char* location, const char* volume,
                   sp_backup_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  BackupListRequest request;
  request.set_location(Text(location));
  request.set_volume(Text(volume));
  BackupListAnswer list;
  if (const int error = Command(cluster, request, list)) return error;
  for (const BackupInfo& one : list.backups()) {
    if (one.unfinished() || one.series().ends_with("/metadata")) continue;
    const sp_backup backup = {one.id().c_str(),       one.location().c_str(), one.volume().c_str(),
                              one.schedule().c_str(), one.created_seconds(),  one.size_bytes(),
                              one.uploaded_bytes(),   one.damaged()};
    if (const int stop = visit(context, &backup)) return stop;
  }
  return SP_OK;
}

int sp_backup_create(sp_cluster* cluster, const char* location, const char* const* volumes,
                     size_t count, uint64_t* job) {
  if (volumes == nullptr || count == 0) return Missing("volumes");
  BackupJobCreateRequest request = JobAt(location, BackupJobCreateRequest::BACKUP);
  for (size_t i = 0; i < count; ++i) request.add_volumes(Text(volumes[i]));
  return StartJob(cluster, request, job);
}

int sp_backup_restore(sp_cluster* cluster, const char* location, const char* backup,
                      const char* name, const char* template_name, uint64_t* job) {
  BackupJobCreateRequest request = JobAt(location, BackupJobCreateRequest::RESTORE);
  request.set_backup(Text(backup));
  request.mutable_target()->set_name(Text(name));
  request.mutable_target()->set_template_name(Text(template_name));
  return StartJob(cluster, request, job);
}

int sp_backup_delete(sp_cluster* cluster, const char* location, const char* backup, uint64_t* job) {
  BackupJobCreateRequest request = JobAt(location, BackupJobCreateRequest::DELETE);
  request.set_backup(Text(backup));
  return StartJob(cluster, request, job);
}

int sp_job_stat(sp_cluster* cluster, uint64_t job, sp_job_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  BackupJobAnswer answer;
  if (const int error = ReadJob(cluster, job, answer)) return error;
  const BackupJob& one = answer.job();
  const sp_job status = {one.id(), one.state(), one.error().c_str(), one.offset_bytes(),
                         one.size_bytes()};
  return visit(context, &status);
}

int sp_job_wait(sp_cluster* cluster, uint64_t job, int64_t timeout_ms) {
  const Deadline deadline = DeadlineIn(timeout_ms);
  Deadline bridge_due = DeadlineIn(kBridgeStartMs);
  for (;; std::this_thread::sleep_for(kJobPoll)) {
    BackupJobAnswer answer;
    if (const int error = ReadJob(cluster, job, answer)) return error;
    const BackupJob& one = answer.job();
    if (one.state() == BackupJob::DONE) return SP_OK;
    if (one.state() == BackupJob::FAILED) {
      const auto code = one.error_code() != 0 ? static_cast<absl::StatusCode>(one.error_code())
                                              : absl::StatusCode::kUnknown;
      return cluster->Failed(absl::Status(code, one.error()));
    }
    const auto goes_on = [&](int error, const std::string& why) {
      return cluster->Failed(error, absl::StrCat("job ", job, " has not ended", why));
    };
    if (one.failures() >= kAttemptsAwaited) {
      return goes_on(SP_EUNAVAILABLE, ", and is tried again: " + one.error());
    }
    if (answer.bridge_runs()) bridge_due = DeadlineIn(kBridgeStartMs);
    if (LeftUntil(bridge_due) == Duration()) {
      return goes_on(SP_EUNAVAILABLE, ": start storpool_bridge, or give an appliance the location");
    }
    if (LeftUntil(deadline) == Duration()) {
      return goes_on(SP_ETIMEDOUT, one.error().empty() ? " yet" : ": " + one.error());
    }
  }
}

int sp_job_cancel(sp_cluster* cluster, uint64_t job) {
  BackupJobChangeRequest request;
  request.set_id(job);
  request.set_what(BackupJobChangeRequest::CANCEL);
  return Command(cluster, request);
}

}  // extern "C"

}  // namespace storpool::capi
