// location ..., schedule ..., site ...: where backups go, when, and who follows them.
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/backup_commands.h"
#include "cli/commands/policy.h"
#include "lib/base/size.h"
#include "lib/json/backups.h"

namespace storpool::cli {
namespace {

using LocationChange = BackupLocationChangeRequest;

absl::StatusOr<Output> ListLocations(Session& session, const Arguments&) {
  const absl::StatusOr<BackupStatusAnswer> answer = session.admin.Call(BackupStatusRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"location"},
               {.title = "id", .spare = 3},
               {"url"},
               {"state"},
               {.title = "encrypted", .spare = 1},
               {"follow"},
               {.title = "bw", .align = Table::Align::kRight, .spare = 2}});
  std::string text;
  for (const BackupLocation& one : answer->locations()) {
    const char* state = one.paused() ? "paused" : one.url().empty() ? "unread" : "ok";
    Limits limits;
    limits.set_bandwidth_bytes(one.bandwidth_bytes());
    table.AddRow({one.name(), one.id(), one.url(), one.error().empty() ? state : "error",
                  one.encrypted() ? "yes" : "no", one.follow() ? "yes" : "no",
                  BandwidthCell(limits)});
    if (!one.error().empty()) absl::StrAppend(&text, one.name(), ": ", one.error(), "\n");
  }
  return Output{.data = json::LocationsList(*answer),
                .generation = answer->generation(),
                .table = table,
                .text = text};
}

absl::StatusOr<Output> RefreshLocation(Session& session, const Arguments& arguments) {
  BackupJobCreateRequest request;
  request.set_kind(BackupJobCreateRequest::REFRESH);
  request.set_location(arguments.Text("NAME"));
  return RunBackupJob(session, request, /*waits=*/true);
}

template <LocationChange::What kWhat>
absl::StatusOr<Output> ChangeLocation(Session& session, const Arguments& arguments) {
  LocationChange request;
  request.set_what(kWhat);
  request.set_name(arguments.Text("NAME"));
  request.set_id(arguments.Text("id"));
  if (arguments.Has("rename")) request.set_rename(arguments.Text("rename"));
  if (arguments.Has("bw")) request.set_bandwidth_bytes(arguments.Number("bw"));
  if (arguments.Has("follow")) request.set_follow(arguments.Text("follow") != "off");
  if (const std::string name = arguments.Text("template"); arguments.Has("template")) {
    request.set_template_name(name == kNoLimit ? "" : name);
  }
  absl::StatusOr<Output> output = ChangeOutput(session.admin.Call(request));
  if (!output.ok() || kWhat != LocationChange::ADD) return output;
  const absl::StatusOr<BackupStatusAnswer> status = session.admin.Call(BackupStatusRequest());
  if (!status.ok() || !status->bridge_runs()) {
    output->text += "no storpool_bridge is running, so the location was not checked\n";
    return output;
  }
  const absl::Status checked = RefreshLocation(session, arguments).status();
  if (checked.ok()) return output;
  return WithNote(checked, absl::StrCat("the location was added: correct this, then run 'location ",
                                        request.name(), " refresh'"));
}

std::vector<Parameter> LocationParameters(const Parameter& own) {
  return {{.word = "bw",
           .value = "RATE",
           .kind = Kind::kBandwidth,
           .help = "Limit for uploads and downloads together, in MB/s; - for none.",
           .choices = {kNoLimit}},
          {.word = "follow",
           .value = "[on|off]",
           .kind = Kind::kFlag,
           .help = "Keep the newest backups of other clusters ready as snapshots.",
           .choices = {"on", "off"}},
          {.word = "template",
           .value = "TEMPLATE",
           .help = "Of those snapshots; - for the one of the same name as at the other site."},
          own};
}

absl::StatusOr<Output> ListSchedules(Session& session, const Arguments&) {
  const absl::StatusOr<BackupStatusAnswer> answer = session.admin.Call(BackupStatusRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"schedule"},
               {"every"},
               {"location"},
               {.title = "keeps", .may_break = true},
               {.title = "applies to", .may_break = true}});
  json::Json data = json::Json::array();
  for (const BackupSchedule& one : answer->schedules()) {
    const BackupRetention& keep = one.retention();
    std::vector<std::string> keeps, subjects = {"vc-policy=" + one.name()};
    for (const auto& [count, word] : {std::pair(keep.last(), " last"),
                                      {keep.hourly(), " hourly"},
                                      {keep.daily(), " daily"},
                                      {keep.weekly(), " weekly"},
                                      {keep.monthly(), " monthly"}}) {
      if (count > 0) keeps.push_back(absl::StrCat(count, word));
    }
    for (const std::string& name : one.templates()) subjects.push_back("template " + name);
    if (!one.tags().empty()) subjects.push_back(TagsText(one.tags()));
    if (one.metadata()) subjects.emplace_back("metadata");
    table.AddRow({one.name(),
                  Cell(FormatSeconds(one.interval_seconds()), absl::StrCat(one.interval_seconds())),
                  Cell(one.location().empty() ? "(snapshots)" : one.location(), one.location()),
                  absl::StrJoin(keeps, ", "), absl::StrJoin(subjects, ", ")});
    data.push_back(json::JsonOf(one));
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> ChangeSchedule(Session& session, const Arguments& arguments) {
  BackupScheduleChangeRequest request;
  request.set_remove(!arguments.Has("every"));
  BackupSchedule& schedule = *request.mutable_schedule();
  schedule.set_name(arguments.Text("NAME"));
  schedule.set_interval_seconds(arguments.Number("every"));
  schedule.set_location(arguments.Text("location"));
  schedule.set_metadata(arguments.Has("metadata"));
  for (const auto& name : arguments.All("template")) schedule.add_templates(name.text);
  TakeTags(arguments, *schedule.mutable_tags());
  BackupRetention& keep = *schedule.mutable_retention();
  keep.set_last(arguments.Id("keepLast"));
  keep.set_hourly(arguments.Id("keepHourly"));
  keep.set_daily(arguments.Id("keepDaily"));
  keep.set_weekly(arguments.Id("keepWeekly"));
  keep.set_monthly(arguments.Id("keepMonthly"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> ResumeSchedule(Session& session, const Arguments& arguments) {
  BackupScheduleChangeRequest request;
  request.set_resume(true);
  request.mutable_schedule()->set_name(arguments.Text("NAME"));
  return ChangeOutput(session.admin.Call(request));
}

Parameter KeepParameter(std::string_view word, std::string_view help) {
  return {.word = word, .value = "N", .kind = Kind::kNumber, .help = help, .max = 10000};
}

using JobRequest = BackupJobCreateRequest;

template <JobRequest::Kind kKind, JobRequest::Kind kPlan = kKind>
absl::StatusOr<Output> RunSiteJob(Session& session, const Arguments& arguments) {
  JobRequest request = JobRequestOf(arguments.Has("plan") ? kPlan : kKind, arguments);
  request.set_cluster(arguments.Text("cluster"));
  request.set_force(arguments.Has("force"));
  return RunBackupJob(session, request, !arguments.Has("noWait"));
}

}  // namespace

std::vector<Command> LocationCommands() {
  return {
      {.pattern = "location list",
       .summary = "List the directories and buckets that hold backups",
       .terms = {{"unread", "No bridge has read its file yet."},
                 {"paused", "Metadata was restored, or a copy of the cluster has written there."}},
       .run = ListLocations},
      {.pattern = "location NAME add",
       .summary = "Add a directory or bucket for backups",
       .parameters = LocationParameters(
           {.word = "id", .value = "ID", .help = "StorPool's location id; by default the name."}),
       .details = "First write its URL, credentials and key file into "
                  "/etc/storpool/locations/NAME.conf on each host that runs storpool_bridge.",
       .example = "location offsite add bw 100",
       .run = ChangeLocation<LocationChange::ADD>},
      {.pattern = "location NAME update",
       .summary = "Change a location's settings",
       .parameters = LocationParameters(
           {.word = "rename", .value = "NEW", .help = "Its file keeps the first name."}),
       .wants_parameter = true,
       .example = "location offsite update follow on",
       .run = ChangeLocation<LocationChange::UPDATE>},
      {.pattern = "location NAME refresh",
       .summary = "Read a location's file and its list of backups now",
       .run = RefreshLocation},
      {.pattern = "location NAME resume",
       .summary = "Resume backups to a paused location",
       .details = "Never resume in a copy of a cluster: it would delete the original's backups.",
       .run = ChangeLocation<LocationChange::RESUME>},
      {.pattern = "location NAME remove",
       .summary = "Stop using a location; its backups stay there",
       .run = ChangeLocation<LocationChange::REMOVE>},
  };
}

std::vector<Command> ScheduleCommands() {
  Parameter tag = TagParameter();
  tag.help = "Also volumes with this tag; an empty value matches any.";
  return {
      {.pattern = "schedule list",
       .summary = "List the schedules of snapshots and backups",
       .run = ListSchedules},
      {.pattern = "schedule NAME set",
       .summary = "Create or replace a schedule of snapshots or backups",
       .parameters =
           {{.word = "every",
             .value = "TIME",
             .kind = Kind::kDuration,
             .help = "The interval, such as 15m or 1d.",
             .required = true},
            {.word = "location", .value = "LOCATION", .help = "Without it: local snapshots."},
            KeepParameter("keepLast", "Keep the N newest."),
            KeepParameter("keepHourly", "Keep the newest of each of N hours."),
            KeepParameter("keepDaily", "Keep the newest of each of N days, in UTC."),
            KeepParameter("keepWeekly", "Keep the newest of each of N weeks."),
            KeepParameter("keepMonthly", "Keep the newest of each of N months."),
            {.word = "template",
             .value = "TEMPLATE",
             .help = "Also the volumes of this template.",
             .repeated = true},
            tag,
            {.word = "metadata", .kind = Kind::kFlag, .help = "Also the cluster's metadata."}},
       .details = "It applies to volumes with the tag vc-policy=NAME. storpool_bridge runs it.",
       .example = "schedule nightly set every 1d location offsite keepDaily 7 template hybrid",
       .run = ChangeSchedule},
      {.pattern = "schedule NAME resume",
       .summary = "Let a paused schedule delete snapshots",
       .run = ResumeSchedule},
      {.pattern = "schedule NAME delete",
       .summary = "Delete a schedule; its snapshots and backups stay",
       .run = ChangeSchedule},
  };
}

std::vector<Command> SiteCommands() {
  const std::vector<Parameter> parameters = {
      {.word = "plan",
       .kind = Kind::kFlag,
       .help = "Only show which backup each volume would get."},
      {.word = "cluster",
       .value = "UUID",
       .help = "Use only this cluster's backups; backup list shows the start of each uuid."},
      {.word = "force", .kind = Kind::kFlag, .help = "Go on although the data may be outdated."},
      NoWaitParameter()};
  return {
      {.pattern = "site failOver LOCATION VOLUME...",
       .summary = "Create another site's volumes here, from their newest backups",
       .parameters = parameters,
       .details = "The other members of their groups come with them. Stop their users at the "
                  "first site before: nothing does that for you.",
       .example = "site failOver offsite db1",
       .run = RunSiteJob<JobRequest::FAIL_OVER, JobRequest::PLAN_FAIL_OVER>},
      {.pattern = "site failOverAll LOCATION",
       .summary = "Create all of another site's volumes here",
       .parameters = parameters,
       .run = RunSiteJob<JobRequest::FAIL_OVER, JobRequest::PLAN_FAIL_OVER>},
      {.pattern = "site sendBack LOCATION VOLUME...",
       .summary = "At the second site: upload what has changed since the volumes came here",
       .parameters = {NoWaitParameter()},
       .details = "Repeat it after you have stopped the volumes' users.",
       .run = RunSiteJob<JobRequest::SEND_BACK>},
      {.pattern = "site failBack LOCATION VOLUME...",
       .summary = "At the first site: apply what the second site has sent back",
       .parameters = parameters,
       .details = "The volumes must be detached. Their former content is kept in snapshots. A "
                  "volume that does not exist is created.",
       .run = RunSiteJob<JobRequest::FAIL_BACK, JobRequest::PLAN_FAIL_BACK>},
  };
}

}  // namespace storpool::cli
