// Creates, shows, changes and awaits jobs.
#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/api/repeats.h"
#include "lib/backup/admin/calls.h"
#include "lib/backup/admin/steps.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/owners.h"
#include "lib/base/check.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/names.h"

namespace storpool::backup {
namespace {

using JobSteps = StepsTo<BackupJobAnswer>;
using Sends = std::vector<BackupLocation::Send>;

// Long enough for a bridge to restart, or for another one to take over.
constexpr uint32_t kSecondsWithoutBridge = 15;

absl::Status NoSuchJob(uint64_t id) {
  return metadata::ObjectDoesNotExist(
      absl::StrCat("job ", id, " does not exist or was cancelled; 'backup status' shows all"));
}

absl::Status CheckJobRequest(const BackupJobCreateRequest& request) {
  const auto require = [](bool holds, const char* what) {
    return holds ? absl::OkStatus() : metadata::InvalidParam(what);
  };
  switch (request.kind()) {
    case JobKind::BACKUP:
      return require(request.volumes().empty() != request.snapshot().empty(),
                     "a backup needs either volumes or a snapshot");
    case JobKind::SEND_BACK:
    case JobKind::FAIL_BACK:
    case JobKind::PLAN_FAIL_BACK:
      return require(!request.volumes().empty() && request.snapshot().empty(), "name the volumes");
    case JobKind::RESTORE:
      SP_RETURN_IF_ERROR(require(!request.backup().empty(), "name the backup"));
      if (!request.as_snapshot()) return model::ValidateVolumeName(request.target().name());
      SP_RETURN_IF_ERROR(require(!request.partial() && !request.with_settings(),
                                 "only a volume can be restored in part, or with its settings"));
      return request.target().name().empty() ? absl::OkStatus()
                                             : model::ValidateSnapshotName(request.target().name());
    case JobKind::DELETE:
      return require(!request.backup().empty() && request.after_seconds() <= UINT32_MAX,
                     "name the backup, and a delay of less than a century");
    case JobKind::METADATA:
    case JobKind::VERIFY:
    case JobKind::REFRESH:
    case JobKind::FAIL_OVER:
    case JobKind::PLAN_FAIL_OVER:
      return absl::OkStatus();
    default:
      return metadata::InvalidParam("this kind of job cannot be requested");
  }
}

std::string WarningAbout(const State& state, const BackupJob& job) {
  const auto location = state.locations.find(job.location_key());
  if (job.request().kind() != JobKind::SEND_BACK || location == state.locations.end()) return "";
  return UnmarkedWarning(location->second, job.id());
}

void AnswerWithJob(const JobSteps& steps, const State& state, uint64_t id) {
  if (!state.jobs.contains(id)) return steps.fail(NoSuchJob(id));
  steps.Ask(ServiceListRequest(), [steps, state, id](const ServiceListAnswer& services) {
    BackupJobAnswer answer;
    *answer.mutable_job() = state.jobs.at(id);
    answer.set_warning(WarningAbout(state, answer.job()));
    answer.set_bridge_runs(BridgeRuns(state, services));
    steps.answer(std::move(answer));
  });
}

// A restore or export whose caller timed out and asks again.
bool IsRepetition(const BackupJob& job, const BackupJob& of) {
  const BackupJobCreateRequest& request = job.request();
  if (!IsActive(of) || request.SerializeAsString() != of.request().SerializeAsString())
    return false;
  if (request.kind() == JobKind::RESTORE) return true;
  return !request.snapshot().empty() && of.items_size() == 1 &&
         of.items(0).backup() == job.items(0).backup();
}

void AddUnmarked(const Sends& sends, uint64_t job, BackupLocation& location) {
  auto& unmarked = *location.mutable_unmarked();
  for (const BackupLocation::Send& send : sends) {
    const auto old =
        std::ranges::find(unmarked, send.volume_id(), &BackupLocation::Send::volume_id);
    BackupLocation::Send& last = old == unmarked.end() ? *unmarked.Add() : *old;
    if (NumberOfGlobalId(send.backup()) >= NumberOfGlobalId(last.backup())) last = send;
    last.set_job(job);
  }
}

void StoreJob(const JobSteps& steps, const BackupJob& job, const Sends& sends = {}) {
  const auto id = std::make_shared<uint64_t>();
  const std::string request = steps.caller.request_id();
  const auto add = [job, sends, id, request](State& state) {
    if (!state.locations.contains(job.location_key())) {
      return metadata::ObjectDoesNotExist("the location was removed meanwhile");
    }
    const auto same = std::ranges::find_if(
        state.jobs, [&](const auto& known) { return IsRepetition(job, known.second); });
    *id = same == state.jobs.end() ? AddJob(state, job).id() : same->first;
    AddUnmarked(sends, *id, state.locations.at(job.location_key()));
    if (!request.empty()) state.requests[request].set_job(*id);
    return absl::OkStatus();
  };
  steps.ChangeState(add, [steps, id, request](const State& state) {
    AnswerWithJob(steps, state, request.empty() ? *id : state.requests.at(request).job());
  });
}

void StoreExport(const JobSteps& steps, const BackupJob& job, uint32_t branch) {
  VolumeInfoRequest request;
  request.set_name(job.request().snapshot());
  request.set_snapshot(true);
  steps.Ask(request, [steps, job = job, branch](const VolumeInfoAnswer& info) mutable {
    const Volume& snapshot = info.volume();
    const bool has_volume = snapshot.on_volume() != 0;
    BackupJob::Item& item = *job.add_items();
    item.set_volume(has_volume ? info.on_volume() : snapshot.name());
    item.set_volume_id(has_volume ? snapshot.on_volume() : snapshot.id());
    item.set_backup(BackupIdOf(snapshot.global_id(), branch));
    StoreJob(steps, job);
  });
}

// The names may mean other volumes by the time that the bridge runs the job.
void StoreFailBack(const JobSteps& steps, const BackupJob& job) {
  if (job.targets_size() == job.request().volumes_size()) return StoreJob(steps, job);
  VolumeInfoRequest request;
  request.set_name(job.request().volumes(job.targets_size()));
  steps.Try(request, [steps, job = job](const absl::StatusOr<VolumeInfoAnswer>& info) mutable {
    if (!info.ok() && !absl::IsNotFound(info.status())) return steps.fail(info.status());
    AddTarget(info.ok() ? info->volume() : Volume(), job);
    StoreFailBack(steps, job);
  });
}

void StoreRestore(const JobSteps& steps, const BackupJob& job) {
  steps.Ask(ProjectListRequest(), [steps, job = job](const ProjectListAnswer& all) mutable {
    const VolumeCreateRequest& target = job.request().target();
    Project owner = ProjectOfName(all, target.name()).project();
    for (const ProjectInfo& one : all.projects()) {
      if (owner.name().empty() && one.project().name() == target.project()) owner = one.project();
    }
    if (!target.project().empty() && target.project() != owner.name()) {
      return steps.fail(metadata::InvalidParam(absl::StrCat(
          "project ", target.project(), " does not exist, or the name is of another project")));
    }
    job.set_project(owner.name());
    job.set_project_id(owner.id());
    StoreJob(steps, job);
  });
}

// What the marks need is stored apart from the job and the volumes, which may be gone by then.
void StoreSendBack(const JobSteps& steps, const BackupJob& job, const Sends& sends) {
  if (std::ssize(sends) == job.items_size()) return StoreJob(steps, job, sends);
  const BackupJob::Item& item = job.items(static_cast<int>(sends.size()));
  VolumeInfoRequest request;
  request.set_name(item.volume());
  steps.Try(request, [steps, job, item,
                      sends = sends](const absl::StatusOr<VolumeInfoAnswer>& info) mutable {
    if (!info.ok()) return steps.fail(info.status());
    BackupLocation::Send& send = sends.emplace_back();
    send.set_volume(item.volume());
    send.set_volume_id(item.volume_id());
    send.set_backup(item.backup());
    send.set_origin_series(SeriesOfTag(TagValue(info->volume().tags(), kCopySeriesTag)));
    StoreSendBack(steps, job, sends);
  });
}

void PrepareJob(const JobSteps& steps, BackupJob job, uint32_t branch) {
  const BackupJobCreateRequest& request = job.request();
  if (request.kind() == JobKind::BACKUP && !request.snapshot().empty()) {
    return StoreExport(steps, job, branch);
  }
  if (request.kind() != JobKind::BACKUP && request.kind() != JobKind::SEND_BACK) {
    job.mutable_request()->clear_snapshot();
    if (request.kind() == JobKind::RESTORE) return StoreRestore(steps, job);
    return request.kind() == JobKind::FAIL_BACK ? StoreFailBack(steps, job) : StoreJob(steps, job);
  }
  // The snapshots are taken now, because the caller may delete the volumes next.
  steps.Ask(SnapshotsFor(request, job.location_key()),
            [steps, job, branch](const SnapshotCreateAnswer& snapshots) mutable {
              AddItems(snapshots, branch, job);
              if (job.request().kind() == JobKind::SEND_BACK) return StoreSendBack(steps, job, {});
              StoreJob(steps, job);
            });
}

void AwaitJob(const JobSteps& steps, const BackupJobAnswer& now, uint32_t seconds,
              uint32_t without_bridge) {
  const BackupJob& job = now.job();
  absl::Status status;
  if (HasOutcome(job)) status = OutcomeOf(job);
  if (IsActive(job) && without_bridge >= kSecondsWithoutBridge) status = NoBridgeError(job);
  if (!status.ok()) {
    return steps.fail(absl::IsAborted(status) ? metadata::Busy(std::string(status.message()))
                                              : status);
  }
  if (!IsActive(job) || seconds == 0 || steps.caller.gone()) return steps.answer(now);
  // Changes of the key-value store wake nobody, so this waits a second for a rare kind of change.
  ChangesRequest pause;
  pause.add_kinds(ChangesRequest::ALARMS);
  pause.set_wait_seconds(1);
  BackupJobInfoRequest info;
  info.set_id(job.id());
  const auto look = [=](const absl::StatusOr<BackupJobAnswer>& next) {
    if (!next.ok()) return steps.fail(next.status());
    AwaitJob(steps, *next, seconds - 1, next->bridge_runs() ? 0 : without_bridge + 1);
  };
  steps.Ask(pause, [=](const ChangesAnswer&) { Call(steps.commands, info, {look, steps.caller}); });
}

absl::Status ChangeJob(const BackupJobChangeRequest& request, State& state) {
  const auto it = state.jobs.find(request.id());
  if (it == state.jobs.end()) return NoSuchJob(request.id());
  BackupJob& job = it->second;
  if (job.state() == BackupJob::DONE) {
    return metadata::InvalidParam(absl::StrCat("job ", job.id(), " is done already"));
  }
  if (request.what() == BackupJobChangeRequest::CANCEL) {
    state.jobs.erase(it);
    return absl::OkStatus();
  }
  if (request.what() != BackupJobChangeRequest::RETRY) {
    return metadata::InvalidParam("say whether to cancel or to retry the job");
  }
  if (job.error().empty()) return absl::OkStatus();
  job.set_state(BackupJob::QUEUED);
  job.clear_error();
  job.clear_error_code();
  job.clear_failures();
  job.clear_not_before_seconds();
  return absl::OkStatus();
}

}  // namespace

void Call(api::Commands& commands, const BackupJobCreateRequest& request,
          api::Done<BackupJobAnswer> done) {
  const JobSteps steps = Begin(commands, std::move(done));
  if (const absl::Status status = CheckJobRequest(request); !status.ok()) return steps.fail(status);
  steps.ReadState([steps, request](const State& state) {
    const absl::StatusOr<BackupLocation> location = FindLocation(state, request.location());
    if (!location.ok()) return steps.fail(location.status());
    if (const absl::Status known = CheckBridgeKnows(request, state.bridge); !known.ok()) {
      return steps.fail(known);
    }
    BackupJob job;
    *job.mutable_request() = request;
    job.set_location_key(location->key());
    PrepareJob(steps, std::move(job), location->branch());
  });
}

void Call(api::Commands& commands, const BackupJobInfoRequest& request,
          api::Done<BackupJobAnswer> done) {
  const JobSteps steps = Begin(commands, std::move(done));
  steps.ReadState(
      [steps, id = request.id()](const State& state) { AnswerWithJob(steps, state, id); });
}

void Call(api::Commands& commands, const BackupJobChangeRequest& request,
          api::Done<BackupChangeAnswer> done) {
  const auto steps = Begin(commands, std::move(done));
  steps.ReadState([steps, request](const State& before) {
    // A resent cancellation finds no job.
    const auto job = before.jobs.find(request.id());
    BackupChangeAnswer answer;
    if (job != before.jobs.end()) answer.set_warning(WarningAbout(before, job->second));
    for (const auto& [key, location] : before.locations) {
      if (job != before.jobs.end() || !answer.warning().empty()) break;
      answer.set_warning(UnmarkedWarning(location, request.id()));
    }
    steps.ChangeState([request](State& state) { return ChangeJob(request, state); },
                      [steps, answer](const State&) { steps.answer(answer); });
  });
}

metadata::Caller CallerFor(const google::protobuf::Message& request,
                           const metadata::Caller& caller) {
  if (caller.request_id().empty()) return caller;
  const std::string fingerprint = api::FingerprintOf(caller.request_id(), request);
  return caller.WithRequestId(absl::BytesToHexString(fingerprint.substr(0, 12)));
}

void RunJob(api::Commands& commands, const BackupJobCreateRequest& request, uint32_t seconds,
            api::Done<BackupJobAnswer> done) {
  const JobSteps steps = Begin(commands, std::move(done));
  const auto await = [steps, seconds](const absl::StatusOr<BackupJobAnswer>& created) {
    created.ok() ? AwaitJob(steps, *created, seconds, 0) : steps.fail(created.status());
  };
  Call(commands, request, {await, steps.caller});
}

}  // namespace storpool::backup
