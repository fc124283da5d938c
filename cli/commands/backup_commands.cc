// volume NAME backup, backup ...: the jobs of the bridge, and what they have made.
#include "cli/commands/backup_commands.h"

#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/policy.h"
#include "cli/words/values.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/json/backups.h"
#include "lib/json/changes.h"

namespace storpool::cli {
namespace {

using JobKind = BackupJobCreateRequest;

std::string ProgressOfJob(const BackupJob& job) {
  return absl::StrCat("job ", job.id(), " (", backup::KindText(job), "): ", backup::StateText(job),
                      ", ", backup::PercentDone(job), " %, ", FormatSize(job.transferred_bytes()),
                      " transferred");
}

// Its errors are never transient: batch mode would create the job again.
absl::StatusOr<BackupJobAnswer> AwaitBackupJob(Session& session, BackupJobAnswer answer) {
  constexpr int kSecondsWithoutBridge = 15;  // a restart, or a takeover
  World& world = session.world;
  BackupJobInfoRequest request;
  request.set_id(answer.job().id());
  absl::Status problem;
  bool has_named_wait = false;
  for (int idle = 0; !backup::HasOutcome(answer.job()) && idle < kSecondsWithoutBridge;) {
    if (backup::WaitsForUpload(answer.job()) && !std::exchange(has_named_wait, true)) {
      world.err << "job " << request.id() << " waits: " << answer.job().error() << "\n";
    }
    if (world.err_is_terminal) world.err << ProgressOfJob(answer.job()) << "\x1b[K\r" << std::flush;
    world.sleep(1);
    absl::StatusOr<BackupJobAnswer> next = session.admin.Call(request);
    problem = next.status();
    if (absl::IsNotFound(problem)) return problem;
    if (next.ok()) answer = *std::move(next);
    idle = problem.ok() && answer.bridge_runs() ? 0 : idle + 1;
  }
  if (world.err_is_terminal) world.err << "\x1b[K" << std::flush;
  if (backup::HasOutcome(answer.job())) return answer;
  return BusyError(problem.ok()
                       ? std::string(backup::NoBridgeError(answer.job()).message())
                       : absl::StrCat(problem.message(), "; job ", request.id(), " goes on"));
}

absl::StatusOr<Output> OutputOfJob(const absl::StatusOr<BackupJobAnswer>& answer) {
  if (!answer.ok()) return answer.status();
  const BackupJob& job = answer->job();
  Output output = {.data = json::JsonOfChange(answer->generation(), ""),
                   .generation = answer->generation()};
  output.data["job"] = json::JsonOf(job);
  if (backup::IsUpload(job) && job.items_size() == 1)
    output.data["remoteId"] = job.items(0).backup();
  for (const std::string& line : job.results()) output.text += line + "\n";
  if (!backup::HasOutcome(job)) {
    output.text =
        absl::StrCat("OK\njob ", job.id(),
                     answer->bridge_runs() ? " has started" : " waits for a storpool_bridge",
                     "; 'backup status' shows its progress\n");
    return output;
  }
  const absl::Status outcome = backup::OutcomeOf(job);
  if (job.request().kind() == JobKind::VERIFY && absl::IsDataLoss(outcome)) {
    output.data["ok"] = output.all_well = false;
    output.code_tells = true;
    output.text += "damage was found; new backups do not depend on damaged objects\n";
    return output;
  }
  if (absl::IsAborted(outcome)) return BusyError(std::string(outcome.message()));
  if (!outcome.ok()) return outcome;
  output.data["ok"] = output.all_well = job.missing().empty();
  output.code_tells = !job.missing().empty();
  if (job.missing().empty() && !backup::IsPlan(job.request())) output.text = "OK\n" + output.text;
  return output;
}

// Gives the bridge time to mark a `site sendBack`, and passes the warning on if it has not.
absl::StatusOr<Output> WarnIfUnmarked(Session& session, uint64_t job, std::string warning,
                                      absl::StatusOr<Output> output) {
  constexpr int kSecondsToMark = 10;  // It first ends the turn of another job.
  for (int second = 0; !warning.empty(); ++second) {
    const absl::StatusOr<BackupStatusAnswer> status = session.admin.Call(BackupStatusRequest());
    if (!status.ok()) break;
    warning.clear();
    for (const BackupLocation& location : status->locations()) {
      if (warning.empty()) warning = backup::UnmarkedWarning(location, job);
    }
    if (warning.empty() || !status->bridge_runs() || second == kSecondsToMark) break;
    session.world.sleep(1);
  }
  if (warning.empty()) return output;
  session.world.err << "warning: " << warning << "; 'explain' shows this until it knows\n";
  if (output.ok()) output->data["warning"] = warning;
  return output;
}

absl::StatusOr<Output> FollowJob(Session& session, const absl::StatusOr<BackupJobAnswer>& answer,
                                 bool waits) {
  if (!answer.ok()) return answer.status();
  return WarnIfUnmarked(session, answer->job().id(), answer->warning(),
                        OutputOfJob(waits ? AwaitBackupJob(session, *answer) : answer));
}

template <JobKind::Kind kKind>
absl::StatusOr<Output> RunSimpleJob(Session& session, const Arguments& arguments) {
  BackupJobCreateRequest request = JobRequestOf(kKind, arguments);
  request.set_backup(arguments.Text("BACKUP"));
  request.set_read_data(arguments.Has("data"));
  request.set_force(arguments.Has("force"));
  if (arguments.Has("volume")) request.add_volumes(arguments.Text("volume"));
  return RunBackupJob(session, request, !arguments.Has("noWait"));
}

template <bool kOfSnapshot>
absl::StatusOr<Output> BackUp(Session& session, const Arguments& arguments) {
  BackupJobCreateRequest request = JobRequestOf(JobKind::BACKUP, arguments);
  if (kOfSnapshot) request.set_snapshot(arguments.Text("NAME"));
  if (!kOfSnapshot && arguments.Has("NAME")) request.add_volumes(arguments.Text("NAME"));
  TakeTags(arguments, *request.mutable_tags());
  return RunBackupJob(session, request, arguments.Has("wait"));
}

absl::StatusOr<Output> RestoreBackup(Session& session, const Arguments& arguments) {
  BackupJobCreateRequest request = JobRequestOf(JobKind::RESTORE, arguments);
  request.set_backup(arguments.Text("BACKUP"));
  request.set_as_snapshot(arguments.Has("asSnapshot"));
  request.set_partial(arguments.Has("partial"));
  request.set_with_settings(arguments.Has("withSettings"));
  VolumeCreateRequest& target = *request.mutable_target();
  target.set_name(arguments.Text("NEW"));
  target.set_template_name(arguments.Text("template"));
  target.set_replication(arguments.Id("replication"));
  target.set_place_all(arguments.Text("placeAll"));
  target.set_place_head(arguments.Text("placeHead"));
  target.set_place_tail(arguments.Text("placeTail"));
  TakeTags(arguments, *target.mutable_tags());
  return RunBackupJob(session, request, !arguments.Has("noWait"));
}

template <BackupJobChangeRequest::What kWhat>
absl::StatusOr<Output> ChangeBackupJob(Session& session, const Arguments& arguments) {
  BackupJobChangeRequest request;
  request.set_id(arguments.Number("JOB"));
  request.set_what(kWhat);
  const absl::StatusOr<BackupChangeAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  return WarnIfUnmarked(session, request.id(), answer->warning(), ChangeOutput(answer));
}

absl::StatusOr<Output> WaitForBackupJob(Session& session, const Arguments& arguments) {
  BackupJobInfoRequest request;
  request.set_id(arguments.Number("JOB"));
  return FollowJob(session, session.admin.Call(request), /*waits=*/true);
}

absl::StatusOr<Output> ListBackups(Session& session, const Arguments& arguments) {
  BackupListRequest request;
  request.set_location(arguments.Text("location"));
  request.set_volume(arguments.Text("volume"));
  const absl::StatusOr<BackupListAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  Table table({{"backup"},
               {"volume"},
               {.title = "location", .spare = 1},
               {.title = "created (UTC)", .may_break = true},
               {.title = "size", .align = Table::Align::kRight, .spare = 2},
               {.title = "uploaded", .align = Table::Align::kRight, .spare = 3},
               {"state"},
               {.title = "schedule", .spare = 4},
               {.title = "cluster", .spare = 5},
               {.title = "local copy", .spare = 6},
               {.title = "needed by", .may_break = true, .spare = 7}});
  json::Json data = json::Json::array();
  for (const BackupInfo& info : answer->backups()) {
    const std::string cluster = backup::ClusterOf(info.series());
    table.AddRow({info.id(), info.volume(), info.location(),
                  Cell(FormatMoment(info.created_seconds()), absl::StrCat(info.created_seconds())),
                  SizeCell(info.size_bytes()), SizeCell(info.uploaded_bytes()),
                  backup::StateText(info), info.schedule(),
                  Cell(cluster == answer->cluster() ? "" : cluster.substr(0, 8), cluster),
                  info.local_snapshot(), info.needed_by()});
    data.push_back(json::JsonOf(info));
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> ShowBackupStatus(Session& session, const Arguments&) {
  constexpr int kFinishedJobsShown = 10;
  const absl::StatusOr<BackupStatusAnswer> answer = session.admin.Call(BackupStatusRequest());
  if (!answer.ok()) return answer.status();
  Output output = {.data = json::JsonOf(*answer, session.world.now_seconds(), SIZE_MAX),
                   .generation = answer->generation()};
  Table table({{"job", Table::Align::kRight},
               {"kind"},
               {.title = "of", .may_break = true},
               {"location"},
               {"state"},
               {"done", Table::Align::kRight},
               {.title = "transferred", .align = Table::Align::kRight, .spare = 1},
               {.title = "schedule", .spare = 2}});
  int left = answer->jobs_size();
  for (const BackupJob& job : answer->jobs()) {
    if (left-- > kFinishedJobsShown && !backup::IsActive(job) && !backup::NeedsAttention(job))
      continue;
    const int percent = backup::PercentDone(job);
    table.AddRow({absl::StrCat(job.id()), backup::KindText(job), backup::SubjectText(job),
                  job.request().location(), backup::StateText(job),
                  Cell(absl::StrCat(percent, " %"), absl::StrCat(percent)),
                  SizeCell(job.transferred_bytes()), job.schedule()});
    if (!job.error().empty())
      absl::StrAppend(&output.text, "job ", job.id(), ": ", job.error(), "\n");
    const bool is_delayed =
        job.request().kind() == JobKind::DELETE && job.not_before_seconds() != 0;
    if (!backup::HasOutcome(job) && !is_delayed && !output.work_goes_on) {
      output.work_goes_on = answer->bridge_runs();
      output.all_well = output.all_well && answer->bridge_runs();
      output.progress = ProgressOfJob(job);
    }
    output.all_well = output.all_well && !backup::NeedsAttention(job);
  }
  if (!answer->bridge_runs()) output.text += "No storpool_bridge is running.\n";
  output.table = table;
  return output;
}

Parameter WaitParameter() {
  return {.word = "wait", .kind = Kind::kFlag, .help = "Wait until the upload has ended."};
}

std::vector<Command> UploadCommands() {
  return {
      {.pattern = "volume NAME backup LOCATION",
       .summary = "Back up a volume to a directory or bucket",
       .parameters = {TagParameter(), WaitParameter()},
       .details = "It takes a snapshot now, and storpool_bridge uploads what has changed since the "
                  "last backup. The snapshot stays until the next backup needs it no longer.",
       .example = "volume db1 backup offsite wait",
       .run = BackUp<false>},
      {.pattern = "volume groupBackup LOCATION VOLUME...",
       .summary = "Back up several volumes as they are at one instant",
       .parameters = {TagParameter(), WaitParameter()},
       .example = "volume groupBackup offsite db1 log1",
       .run = BackUp<false>},
      {.pattern = "snapshot NAME backup LOCATION",
       .summary = "Back up an existing snapshot",
       .parameters = {WaitParameter()},
       .run = BackUp<true>},
      {.pattern = "backup metadata LOCATION",
       .summary = "Back up the cluster's metadata to a location",
       .parameters = {NoWaitParameter()},
       .details = "The backup contains the cluster's secret: use a location with a key.",
       .run = RunSimpleJob<JobKind::METADATA>},
  };
}

std::vector<Command> RepositoryCommands() {
  const Parameter volume = {
      .word = "volume", .value = "VOLUME", .help = "Only those of this volume."};
  return {
      {.pattern = "backup list",
       .summary = "List the backups at all locations, also those of other clusters",
       .parameters = {{.word = "location", .value = "LOCATION", .help = "Only those there."},
                      volume},
       .terms = {{"uploaded", "What the backup added to the repository, compressed."},
                 {"changes", "Made by site sendBack; it needs the backup that was failed over to."},
                 {"foreign", "Made by a clone of the cluster; no failover uses it."},
                 {"needed by", "What at another cluster keeps it from being deleted."}},
       .run = ListBackups},
      {.pattern = "backup restore LOCATION BACKUP NEW",
       .summary = "Restore a backup to a new volume",
       .parameters = Joined(
           {{{.word = "template",
              .value = "TEMPLATE",
              .help = "By default the template of the backed-up volume, if this cluster has it."}},
            PlacementParameters(kOfNewVolume),
            {TagParameter(),
             {.word = "asSnapshot",
              .kind = Kind::kFlag,
              .help = "Create a snapshot, to which any volume can be reverted."},
             {.word = "withSettings",
              .kind = Kind::kFlag,
              .help = "Also restore the volume's tags and limits, and so its schedules."},
             {.word = "partial",
              .kind = Kind::kFlag,
              .help = "Restore what is left of a damaged backup, and list the missing ranges."},
             NoWaitParameter()}}),
       .details = "NEW appears only when it is complete. The exit code is 4 if ranges are missing.",
       .example = "backup restore offsite local.one.2f db1-restored",
       .run = RestoreBackup},
      {.pattern = "backup verify LOCATION",
       .summary = "Find missing and damaged objects",
       .parameters = {volume,
                      {.word = "data",
                       .kind = Kind::kFlag,
                       .help = "Download and check all data, not only names and sizes."},
                      NoWaitParameter()},
       .details = "The exit code is 4 if it finds damage. The next backup of a volume uploads "
                  "again what is damaged.",
       .example = "backup verify offsite data",
       .run = RunSimpleJob<JobKind::VERIFY>},
      {.pattern = "backup delete LOCATION BACKUP",
       .summary = "Delete a backup; all others stay complete",
       .parameters = {{.word = "force",
                       .kind = Kind::kFlag,
                       .help = "Even if another cluster needs it for a download or a failback."},
                      NoWaitParameter()},
       .run = RunSimpleJob<JobKind::DELETE>},
  };
}

std::vector<Command> JobCommands() {
  const Parameter job = {.word = "JOB", .value = "JOB", .kind = Kind::kNumber, .min = 1};
  return {
      {.pattern = "backup status",
       .summary = "Show the progress of backups, restores and other jobs",
       .may_watch = true,
       .run = ShowBackupStatus},
      {.pattern = "backup job JOB wait",
       .summary = "Wait for a job and show its result",
       .values = {job},
       .run = WaitForBackupJob},
      {.pattern = "backup job JOB retry",
       .summary = "Continue a job that has failed",
       .values = {job},
       .run = ChangeBackupJob<BackupJobChangeRequest::RETRY>},
      {.pattern = "backup job JOB cancel",
       .summary = "Stop a job, or dismiss one that has failed",
       .values = {job},
       .run = ChangeBackupJob<BackupJobChangeRequest::CANCEL>},
  };
}

}  // namespace

BackupJobCreateRequest JobRequestOf(BackupJobCreateRequest::Kind kind, const Arguments& arguments) {
  BackupJobCreateRequest request;
  request.set_kind(kind);
  request.set_location(arguments.Text("LOCATION"));
  for (const Arguments::Value& volume : arguments.All("VOLUME")) request.add_volumes(volume.text);
  return request;
}

absl::StatusOr<Output> RunBackupJob(Session& session, const BackupJobCreateRequest& request,
                                    bool waits) {
  if (backup::NeedsBridgeLevel(request)) {  // Older metadata would not check it.
    const absl::StatusOr<BackupStatusAnswer> status = session.admin.Call(BackupStatusRequest());
    SP_RETURN_IF_ERROR(status.ok() ? backup::CheckBridgeKnows(request, status->bridge())
                                   : status.status());
  }
  return FollowJob(session, session.admin.Call(request), waits);
}

absl::StatusOr<Output> ChangeOutput(const absl::StatusOr<BackupChangeAnswer>& answer) {
  if (!answer.ok()) return answer.status();
  ChangeAnswer change;
  change.set_generation(answer->generation());
  return ChangeOutput(change);
}

Parameter NoWaitParameter() {
  return {.word = "noWait", .kind = Kind::kFlag, .help = "Only start the job."};
}

std::vector<Command> BackupCommands() {
  std::vector<Command> all;
  for (auto commands : {UploadCommands, RepositoryCommands, JobCommands, LocationCommands,
                        ScheduleCommands, SiteCommands}) {
    for (Command& command : commands()) all.push_back(std::move(command));
  }
  return all;
}

}  // namespace storpool::cli
