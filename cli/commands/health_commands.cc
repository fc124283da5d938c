// explain, status monitor, alarm list, capacity, governor status: how the cluster is.

#include <algorithm>
#include <array>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cli/commands/commands.h"
#include "cli/words/values.h"
#include "lib/base/size.h"
#include "lib/json/health.h"

namespace storpool::cli {
namespace {

constexpr int64_t kAlarmSeconds = 86400;

// What an older release does not say must not pass for "nothing".
absl::StatusOr<StatusAnswer> StatusWithFindings(Session& session) {
  absl::StatusOr<StatusAnswer> status = session.admin.Call(StatusRequest());
  if (!status.ok() || status->has_capacity()) return status;
  return absl::UnimplementedError(
      "metadata is of an older release that cannot say this: update storpool_metadata");
}

std::string ExplanationOf(const Finding& finding, int64_t now_seconds) {
  const auto age =
      static_cast<uint64_t>(std::max<int64_t>(now_seconds - finding.since_seconds(), 0));
  std::string text = absl::StrCat(
      json::WordOf(finding.severity()), " (", finding.kind(), "): ", finding.text(),
      "\n  since:     ", FormatMoment(finding.since_seconds()), " UTC, ", FormatSeconds(age),
      " ago\n  cause:     ", finding.cause(), "\n  ends when: ", finding.ends(), "\n");
  const char* word = "remedy:    ";
  for (const Finding::Remedy& remedy : finding.remedies()) {
    absl::StrAppend(&text, "  ", std::exchange(word, "or:        "),
                    remedy.machine().empty() ? "" : "at " + remedy.machine() + ", ", remedy.text(),
                    "\n");
    for (const std::string& command : remedy.commands())
      absl::StrAppend(&text, "               ", command, "\n");
  }
  return text;
}

absl::StatusOr<Output> Explain(Session& session, const Arguments&) {
  const absl::StatusOr<StatusAnswer> status = StatusWithFindings(session);
  if (!status.ok()) return status.status();
  json::Json data = json::Json::array();
  std::string text;
  for (const Finding& finding : status->findings()) {
    data.push_back(json::JsonOf(finding));
    absl::StrAppend(&text, text.empty() ? "" : "\n",
                    ExplanationOf(finding, session.world.now_seconds()));
  }
  return Output{
      .data = data,
      .generation = status->generation(),
      .text = text.empty() ? status->summary() + "; there is nothing to explain\n" : text};
}

// As Nagios, Icinga and Zabbix read it.
absl::StatusOr<Output> StatusForMonitor(Session& session, const Arguments&) {
  static constexpr std::array<const char*, 4> kWords = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
  const auto say = [](size_t code, const std::string& line, const std::string& figures) {
    return Output{.data = {{"state", kWords[code]}, {"text", line}},
                  .text = absl::StrCat("STORPOOL ", kWords[code], " - ",
                                       absl::StrReplaceAll(line, {{"|", "/"}}), figures, "\n"),
                  .exit_code = static_cast<int>(code)};
  };
  const absl::StatusOr<StatusAnswer> status = StatusWithFindings(session);
  if (!status.ok()) return say(3, std::string(status.status().message()), "");
  const Finding::Severity worst =
      status->findings().empty() ? Finding::NOTE : status->findings(0).severity();
  const auto alarms = std::ranges::count_if(status->alarms(), [&](const RaisedAlarm& alarm) {
    return IsCurrent(alarm, session.world.now_seconds());
  });
  const Capacity& capacity = status->capacity();
  return say(
      worst == Finding::CRITICAL            ? 2
      : worst > Finding::NOTE || alarms > 0 ? 1
                                            : 0,
      absl::StrCat(worst > Finding::NOTE ? status->findings(0).text() : status->summary(),
                   alarms == 0 ? "" : absl::StrCat("; ", alarms, " alarms, see 'alarm list'")),
      absl::StrCat(" | disks_up=", status->disks_up(), ";;;0;", status->disks(),
                   " chains_degraded=", status->chains_degraded(), ";;;0;", status->chains(),
                   " stored=", capacity.stored_bytes(), "B;;;0;", capacity.usable_bytes()));
}

absl::StatusOr<Output> ListAlarms(Session& session, const Arguments&) {
  const absl::StatusOr<StatusAnswer> status = StatusWithFindings(session);
  if (!status.ok()) return status.status();
  Table table({{"alarm", Table::Align::kRight},
               {"time", Table::Align::kLeft, true},
               {"from"},
               {"ack"},
               {"text", Table::Align::kLeft, true}});
  json::Json data = json::Json::array();
  for (const RaisedAlarm& alarm : status->alarms()) {
    data.push_back(json::JsonOf(alarm));
    table.AddRow({absl::StrCat(alarm.number()), FormatMoment(alarm.at_seconds()), alarm.from(),
                  alarm.acknowledged() ? "yes" : "no", alarm.text()});
  }
  return Output{.data = data, .generation = status->generation(), .table = table};
}

absl::StatusOr<Output> AcknowledgeAlarm(Session& session, const Arguments& arguments) {
  AlarmAcknowledgeRequest request;
  request.set_number(arguments.Text("NUMBER") == "all" ? 0 : arguments.Number("NUMBER"));
  return ChangeOutput(session.admin.Call(request));
}

Cell TimeCell(bool is_known, uint64_t seconds) {
  return is_known ? Cell(FormatSeconds(seconds), absl::StrCat(seconds)) : Cell("-");
}

Cell GrowthCell(const Capacity& capacity) {
  if (capacity.growth_over_seconds() == 0) return {"not known yet", "-"};
  const int64_t bytes = capacity.growth_bytes_per_day();
  return {absl::StrCat(bytes < 0 ? "-" : "",
                       FormatSize(static_cast<uint64_t>(bytes < 0 ? -bytes : bytes)),
                       ", over the last ", FormatSeconds(capacity.growth_over_seconds())),
          absl::StrCat(bytes)};
}

absl::StatusOr<Output> ShowCapacity(Session& session, const Arguments&) {
  const absl::StatusOr<StatusAnswer> status = StatusWithFindings(session);
  if (!status.ok()) return status.status();
  const Capacity& capacity = status->capacity();
  return Output{.data = json::JsonOf(capacity),
                .generation = status->generation(),
                .table = Table::Properties({{"usable", SizeCell(capacity.usable_bytes())},
                                            {"stored", SizeCell(capacity.stored_bytes())},
                                            {"free", SizeCell(capacity.free_bytes())},
                                            {"provisioned", SizeCell(capacity.provisioned_bytes())},
                                            {"growth a day", GrowthCell(capacity)},
                                            {"full in", TimeCell(capacity.has_full_in_seconds(),
                                                                 capacity.full_in_seconds())}})};
}

std::string PaceSentence(const GovernorStatusAnswer& governor) {
  std::string text =
      governor.work().empty() ? "no work in the background"
      : governor.beside_clients()
          ? absl::StrCat("beside clients: ", FormatSize(governor.pace_bytes_per_second()),
                         " a second for each disk")
          : "no client is active: at full speed";
  if (governor.latency_percent() != 0) {
    absl::StrAppend(&text, "; p99 of clients is ", governor.latency_percent(),
                    " % of that without");
  }
  if (governor.limit_bytes_per_second() != 0) {
    absl::StrAppend(&text, "; limit ", FormatSize(governor.limit_bytes_per_second()), " a second");
  }
  return text;
}

absl::StatusOr<Output> ShowGovernor(Session& session, const Arguments&) {
  const absl::StatusOr<GovernorStatusAnswer> answer = session.admin.Call(GovernorStatusRequest());
  if (!answer.ok()) return answer.status();
  constexpr Table::Align kRight = Table::Align::kRight;
  Table table({{"work"},
               {"disks", kRight},
               {"done", kRight},
               {"left", kRight},
               {"a second", kRight},
               {"time left", kRight}});
  std::string progress;
  for (const GovernorStatusAnswer::Work& work : answer->work()) {
    const Cell time = TimeCell(work.has_left_seconds(), work.left_seconds());
    table.AddRow({work.kind(), absl::StrCat(work.disks()), SizeCell(work.done_bytes()),
                  SizeCell(work.left_bytes()), SizeCell(work.bytes_per_second()), time});
    absl::StrAppend(&progress, progress.empty() ? "" : "; ", work.kind(), ": ",
                    FormatSize(work.left_bytes()), " left, ", time.text);
  }
  return Output{.data = json::JsonOf(*answer),
                .generation = answer->generation(),
                .table = table,
                .text = PaceSentence(*answer) + "\n",
                .work_goes_on = !answer->work().empty(),
                .progress = progress};
}

}  // namespace

bool IsCurrent(const RaisedAlarm& alarm, int64_t now_seconds) {
  return !alarm.acknowledged() && alarm.at_seconds() > now_seconds - kAlarmSeconds;
}

std::vector<Command> HealthCommands() {
  return {
      {.pattern = "explain",
       .summary = "Say of all that is not as it should be: since when, why, and what to do",
       .details =
           "The worst comes first. Each remedy is enough by itself; words in capitals stand for "
           "what only you know. The word in brackets stands in docs/operations/troubleshooting.md, "
           "too.",
       .run = Explain},
      {.pattern = "status monitor",
       .summary = "Show one line for Nagios, Icinga or Zabbix, with their exit codes",
       .details = "0: all is well. 1: not healthy, a warning, or an alarm of the last day that "
                  "nobody has acknowledged. 2: something stands still or is lost, or would be with "
                  "one disk more. 3: metadata does not answer.",
       .run = StatusForMonitor},
      {.pattern = "alarm list",
       .summary = "List what was alarming since the daemon of metadata began to lead",
       .run = ListAlarms},
      {.pattern = "alarm NUMBER acknowledge",
       .summary = "Say that an alarm was seen: it is listed on, but counts no more",
       .values = {{.word = "NUMBER",
                   .value = "NUMBER",
                   .kind = Kind::kNumber,
                   .help = "See alarm list; or all.",
                   .min = 1,
                   .choices = {"all"}}},
       .example = "alarm all acknowledge",
       .run = AcknowledgeAlarm},
      {.pattern = "capacity",
       .summary = "Show the room of the whole cluster, and how fast it fills",
       .details = "Of the disks that are up, mirrors included. Growth is known ten minutes after a "
                  "daemon of metadata has begun to lead, and taken over a week at most.",
       .terms = {{"provisioned", "What all volumes would take if they were written whole."}},
       .run = ShowCapacity},
      {.pattern = "governor status",
       .summary = "Show work in the background: its pace, what is left, and for how long",
       .may_watch = true,
       .details = "The pace follows what clients feel; mgmtConfig backgroundLimit caps it. With "
                  "--watch it ends once there is no work.",
       .terms = {{"resync", "A mirror that is back gets what it has missed."},
                 {"rebuild", "Other disks take the chains of one that is lost."},
                 {"relocation", "Chains move to where templates and groups say."}},
       .run = ShowGovernor},
  };
}

}  // namespace storpool::cli
