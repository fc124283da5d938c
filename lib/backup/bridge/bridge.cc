#include "lib/backup/bridge/bridge.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/backup/bridge/upkeep.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/schedules.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

constexpr Duration kUpkeepEvery = Duration::Seconds(30);
constexpr Duration kPollMin = Duration::Millis(50), kPollMax = Duration::Seconds(1);
constexpr int64_t kRetrySecondsMax = 300;
constexpr int64_t kUploadPollSeconds = 10;
// With the waits between them, so many failures in a row take about kUploadStalledSeconds.
constexpr uint32_t kFailuresOfStalledJob = 10;

bool IsRetried(const State& state, const BackupJob& job, const absl::Status& error) {
  if (IsPlan(job.request())) return false;
  const bool has_lost_schedule =
      !job.schedule().empty() && !state.schedules.contains(job.schedule());
  // Nobody is there to ask again, so these wait until the operator has fixed the cause.
  if (IsAutomatic(job) && !has_lost_schedule) {
    return !absl::IsNotFound(error) && !absl::IsDataLoss(error) && !absl::IsAlreadyExists(error);
  }
  return absl::IsUnavailable(error) || absl::IsDeadlineExceeded(error) ||
         absl::IsFailedPrecondition(error);
}

bool MustWaitFor(const BackupJob& job, const BackupJob& earlier) {
  if (!IsActive(earlier) || earlier.request().kind() == JobKind::DELETE) return false;
  const bool same_location = earlier.location_key() == job.location_key();
  for (const BackupJob::Item& theirs : earlier.items()) {
    if (same_location && !job.request().backup().empty() &&
        theirs.backup() == job.request().backup() &&
        (IsUpload(earlier) || job.request().kind() == JobKind::DELETE)) {
      return true;
    }
    if (!IsUpload(job) || !IsUpload(earlier)) continue;
    for (const BackupJob::Item& ours : job.items()) {
      // Two uploads of one snapshot would share its attachment.
      if (ours.backup() == theirs.backup()) return true;
      if (same_location && ours.volume_id() == theirs.volume_id()) return true;
    }
  }
  return false;
}

// The turn of a job that must wait. It shows the error of a blocker that keeps failing.
absl::StatusOr<bool> WaitBehind(const BackupJob& blocker, const BackupJob& job) {
  if (!HasOutcome(blocker)) return false;
  // An upload would meet the same fault, and nobody would repeat a delayed deletion.
  const bool gives_up =
      blocker.failures() >= kFailuresOfStalledJob && !IsUpload(job) && !IsDelayed(job.request());
  return absl::Status(gives_up ? absl::StatusCode::kAborted : absl::StatusCode::kUnavailable,
                      absl::StrCat("job ", blocker.id(), " (", KindText(blocker),
                                   ") must end first, but keeps failing: ", blocker.error(),
                                   "; correct that and run 'backup job ", blocker.id(),
                                   " retry', or run 'backup job ", blocker.id(), " cancel'",
                                   gives_up ? "; then repeat this command" : ""));
}

std::string JobText(const State& state, const BackupJob& job) {
  const std::string subject = SubjectText(job);
  return absl::StrCat("job ", job.id(), " (", KindText(job), subject.empty() ? "" : " ", subject,
                      ", location ", NameOfLocation(state, job.location_key()), ")");
}

}  // namespace

void Bridge::Run() {
  for (Duration pause = kPollMin;;) {
    const absl::StatusOr<bool> worked = Step();
    LogProblem(worked.status());
    if (worked.value_or(false)) {
      pause = kPollMin;
      continue;
    }
    if (!cluster_.host().Sleep(pause).ok()) return;
    pause = std::min(pause + pause / 8, kPollMax);
  }
}

void Bridge::LogProblem(const absl::Status& status) {
  if (status.ok() || absl::IsCancelled(status) || status == last_problem_) return;
  last_problem_ = status;
  cluster_.Log(env::LogLevel::kWarning, std::string(status.message()));
}

absl::StatusOr<bool> Bridge::Step() {
  SP_RETURN_IF_ERROR(FollowState());
  if (!cluster_.leads()) return false;
  for (auto& [key, location] : locations_) {
    if (location.is_due()) {
      const absl::Status status = location.Refresh();  // It reports its own errors.
      if (absl::IsCancelled(status)) return status;
    }
    const absl::Status marked = location.MarkNewSends();
    if (absl::IsCancelled(marked)) return marked;
    LogProblem(marked);
  }
  const Instant now = cluster_.host().clock().Now();
  if (std::string signature = UpkeepSignature();
      signature != upkeep_signature_ || now >= next_upkeep_) {
    upkeep_signature_ = std::move(signature);
    next_upkeep_ = now + kUpkeepEvery;
    LogProblem(KeepUp());
  }
  std::optional<BackupJob> job = NextJob();
  if (!job.has_value() || !cluster_.leads()) return upkeep_signature_.empty();
  SP_RETURN_IF_ERROR(RunSlice(*std::move(job)));
  return true;
}

absl::Status Bridge::FollowState() {
  SP_RETURN_IF_ERROR(cluster_.Reload());
  if (!cluster_.leads()) {
    if (std::exchange(led_, false)) {
      cluster_.Log(env::LogLevel::kInfo, "another bridge leads now, or metadata was restored");
    }
    tasks_.clear();
    locations_.clear();
    upkeep_signature_.clear();
    SP_RETURN_IF_ERROR(cluster_.TryToLead());
    if (!cluster_.leads()) return absl::OkStatus();
  }
  if (!std::exchange(led_, true)) cluster_.Log(env::LogLevel::kInfo, "this bridge leads");
  const State& state = cluster_.state();
  const auto is_over = [&](const auto& entry) {
    const auto job = state.jobs.find(entry.first);
    return job == state.jobs.end() || !IsActive(job->second);
  };
  std::erase_if(tasks_, is_over);
  std::erase_if(last_turns_, is_over);
  std::erase_if(locations_, [&](const auto& one) { return !state.locations.contains(one.first); });
  for (const auto& [key, record] : state.locations) locations_.try_emplace(key, cluster_, key);
  return absl::OkStatus();
}

// Upkeep lists all volumes and snapshots, so it runs only when one of these has changed.
std::string Bridge::UpkeepSignature() const {
  std::string signature = "upkeep";
  for (const auto& [name, schedule] : cluster_.state().schedules) {
    absl::StrAppend(&signature, schedule.SerializeAsString(),
                    SlotOf(schedule, cluster_.now_seconds()));
  }
  for (const auto& [key, location] : locations_) {
    const BackupLocation& record = location.record();
    absl::StrAppend(&signature, key, location.is_readable(), record.follow(), record.paused(),
                    record.adopts_numbers(), " ", location.holds().size(), " ",
                    location.send_marks().size());
    for (const auto& [name, series] : location.series()) {
      const auto& backups = series.index.backups();
      absl::StrAppend(&signature, " ", backups.size());
      if (!backups.empty() && !backups.rbegin()->unfinished()) {
        absl::StrAppend(&signature, "-", series.number);
      }
    }
  }
  for (const auto& [id, job] : cluster_.state().jobs) {
    if (job.state() == BackupJob::RUNNING || job.state() == BackupJob::FAILED) {
      absl::StrAppend(&signature, " ", id, job.error().empty());
    }
    if (job.request().kind() == JobKind::SEND_BACK) absl::StrAppend(&signature, " send ", id);
    if (job.request().kind() == JobKind::FAIL_BACK)
      absl::StrAppend(&signature, " back ", id, job.state());
  }
  return signature;
}

absl::Status Bridge::DetachUnused() {
  AttachListRequest request;
  request.set_client(cluster_.host().identity().client);
  SP_ASSIGN_OR_RETURN(const AttachListAnswer attached, cluster_.Call(request));
  for (const Attachment& one : attached.attachments()) {
    SP_RETURN_IF_ERROR(cluster_.Detach(one.global_id()));
  }
  return absl::OkStatus();
}

absl::Status Bridge::KeepUp() {
  Inventory inventory;
  if (!locations_.empty() || !cluster_.state().schedules.empty()) {
    SP_ASSIGN_OR_RETURN(inventory.volumes, cluster_.Volumes());
    SP_ASSIGN_OR_RETURN(inventory.snapshots, cluster_.Snapshots());
    inventory.copies = CopiesAmong(inventory.snapshots);
  }
  const bool may_delete = cluster_.ReloadIfCurrent().ok();
  absl::Status status;
  for (auto& [key, location] : locations_) {
    if (!may_delete || !location.is_readable()) continue;
    status.Update(KeepHolds(cluster_, location, inventory));
    if (location.record().paused()) continue;
    status.Update(KeepSendMarks(cluster_, location, inventory));
    status.Update(TidyRepository(cluster_, location, inventory));
    status.Update(MarkFormerProjects(cluster_, location, inventory));
  }
  const absl::Status published = catalog_.Publish(locations_, inventory.volumes);
  if (!cluster_.leads()) return absl::OkStatus();
  status.Update(published);
  if (tasks_.empty()) status.Update(DetachUnused());
  if (may_delete) status.Update(DeleteUnneeded(cluster_, locations_, inventory));
  bool took_snapshots = false;
  for (const auto& [key, location] : locations_) {
    status.Update(BackUpFailedBack(cluster_, location, inventory));
  }
  status.Update(RunSchedules(cluster_, locations_, inventory, took_snapshots));
  if (took_snapshots) upkeep_signature_.clear();  // Older ones have expired.
  status.Update(Follow(inventory.copies));
  return status;
}

absl::Status Bridge::Follow(const std::vector<Copy>& copies) {
  SP_RETURN_IF_ERROR(catalog_.RememberCopies(locations_, copies));
  absl::Status status;
  for (const auto& [key, location] : locations_) {
    const BackupLocation& record = location.record();
    if (!record.follow() || record.paused() || !location.is_readable()) continue;
    if (IsFailingOver(cluster_.state(), key)) continue;
    const auto copied = [this, &key = key](const std::string& series) {
      return catalog_.CopiedUpTo(key, series);
    };
    status.Update(StartFollowing(cluster_, location, copied));
  }
  return status;
}

// The first job that must end before this one runs, or nullptr.
const BackupJob* Bridge::BlockerOf(const BackupJob& job) const {
  for (const auto& [id, earlier] : cluster_.state().jobs) {
    if (id >= job.id()) break;
    if (!MustWaitFor(job, earlier)) continue;
    if (!IsDownload(job)) return &earlier;
    // The upload may be at a later member of the group.
    const auto backup =
        FindBackup(locations_.at(job.location_key()).series(), job.request().backup());
    return backup.ok() && IsGood(*backup) ? nullptr : &earlier;
  }
  return nullptr;
}

std::optional<BackupJob> Bridge::NextJob() const {
  const BackupJob* next = nullptr;
  uint64_t next_turn = UINT64_MAX;
  for (const auto& [id, job] : cluster_.state().jobs) {
    const auto location = locations_.find(job.location_key());
    if (!IsActive(job) || location == locations_.end()) continue;
    // A wall clock that was set back must not hold a job for longer than the longest wait.
    const int64_t wait = job.not_before_seconds() - cluster_.now_seconds();
    if (wait > 0 && (wait <= kRetrySecondsMax || job.request().kind() == JobKind::DELETE)) continue;
    const bool is_throttled = location->second.record().bandwidth_bytes() != 0 &&
                              location->second.free_at() > cluster_.host().clock().Now();
    const uint64_t turn = last_turns_.contains(job.id()) ? last_turns_.at(job.id()) : 0;
    if (is_throttled || turn >= next_turn) continue;
    const BackupJob* blocker = BlockerOf(job);
    if (blocker != nullptr && !HasOutcome(*blocker) && job.error().empty()) continue;
    next = &job;
    next_turn = turn;
  }
  return next == nullptr ? std::nullopt : std::optional(*next);
}

absl::StatusOr<bool> Bridge::RunTask(const Slice& slice) {
  if (const BackupJob* blocker = BlockerOf(slice.job)) return WaitBehind(*blocker, slice.job);
  const JobKind::Kind kind = slice.job.request().kind();
  std::unique_ptr<Task>& task = tasks_[slice.job.id()];
  if (task != nullptr) return task->Run(slice);
  if (IsDownload(slice.job) || kind == JobKind::FAIL_OVER || kind == JobKind::DELETE) {
    SP_RETURN_IF_ERROR(cluster_.ReloadIfCurrent());
  }
  task = MakeTask(kind);
  if (task == nullptr) return absl::UnimplementedError("upgrade storpool_bridge for this job");
  return task->Run(slice);
}

absl::Status Bridge::RunSlice(BackupJob job) {
  last_turns_[job.id()] = ++turns_;
  job.set_state(BackupJob::RUNNING);
  job.clear_not_before_seconds();
  if (job.started_seconds() == 0) job.set_started_seconds(cluster_.now_seconds());
  const Slice slice = {cluster_, locations_.at(job.location_key()), job,
                       cluster_.host().clock().Now() + slice_};
  const absl::StatusOr<bool> done = RunTask(slice);
  if (done.ok()) {
    job.clear_error();
    job.clear_error_code();
    job.clear_failures();
  }
  if (done.ok() && !*done) {
    const auto saved = cluster_.state().jobs.find(job.id());
    const bool is_saved = saved != cluster_.state().jobs.end() &&
                          saved->second.SerializeAsString() == job.SerializeAsString();
    const absl::Status status = is_saved ? absl::OkStatus() : cluster_.Save(job);
    if (!status.ok()) tasks_.erase(job.id());  // It may be ahead of the saved job.
    return status;
  }
  tasks_.erase(job.id());
  upkeep_signature_.clear();
  if (IsWaiting(done.status()) && !IsPlan(job.request())) return Postpone(job, done.status());
  return absl::IsCancelled(done.status()) ? done.status() : Finish(job, done.status());
}

// A wait is no failure: it raises no finding, and whoever waits for the job goes on waiting.
absl::Status Bridge::Postpone(BackupJob& job, const absl::Status& why) {
  const std::string message(why.message());
  if (job.error() != message) {
    cluster_.Log(env::LogLevel::kInfo, JobText(cluster_.state(), job) + " waits: " + message);
  }
  job.set_error(message);
  job.set_error_code(static_cast<int>(why.code()));
  job.clear_failures();
  job.set_not_before_seconds(cluster_.now_seconds() + kUploadPollSeconds);
  return cluster_.Save(job);
}

absl::Status Bridge::Finish(BackupJob& job, const absl::Status& outcome) {
  std::string report = JobText(cluster_.state(), job);
  if (outcome.ok()) {
    job.set_state(BackupJob::DONE);
    absl::StrAppend(&report, " is done", job.results().empty() ? "" : ": ",
                    absl::StrJoin(job.results(), "; "));
  } else {
    job.set_error(std::string(outcome.message()));
    job.set_error_code(static_cast<int>(outcome.code()));
    job.set_failures(job.failures() + 1);
    absl::StrAppend(&report, " has failed: ", job.error());
    if (IsRetried(cluster_.state(), job, outcome)) {
      const int64_t wait = std::min(int64_t{1} << std::min(job.failures(), 16u), kRetrySecondsMax);
      job.set_not_before_seconds(cluster_.now_seconds() + wait);
      absl::StrAppend(&report, "; retrying in ", wait, " s");
    } else {
      job.set_state(BackupJob::FAILED);
    }
  }
  // Whoever waits for the job lists its backups next.
  const absl::StatusOr<std::vector<Volume>> volumes = cluster_.Volumes();
  LogProblem(volumes.ok() ? catalog_.Publish(locations_, *volumes) : volumes.status());
  SP_RETURN_IF_ERROR(cluster_.Update([&](State& state) {
    if (!state.jobs.contains(job.id())) return absl::CancelledError("the job was cancelled");
    if (outcome.ok()) ForgetSuperseded(job, state);
    state.jobs[job.id()] = job;
    return absl::OkStatus();
  }));
  const env::LogLevel level = IsActive(job) ? env::LogLevel::kWarning : env::LogLevel::kError;
  cluster_.Log(outcome.ok() ? env::LogLevel::kInfo : level, report);
  return absl::OkStatus();
}

}  // namespace storpool::backup
