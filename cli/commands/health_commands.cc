// explain, status monitor, alarm list, capacity, governor status: how the cluster is.

#include <algorithm>
#include <array>
#include <filesystem>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cli/commands/commands.h"
#include "cli/words/values.h"
#include "lib/base/size.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/env/posix/background_call.h"
#include "lib/host/layout.h"
#include "lib/json/health.h"
#include "lib/remedy/remedy.h"
#include "lib/server/config/settings.h"

namespace storpool::cli {
namespace {

constexpr int64_t kAlarmSeconds = 86400;

// What an older release does not say must not pass for "nothing".
absl::StatusOr<StatusAnswer> StatusWithFindings(Session& session) {
  absl::StatusOr<StatusAnswer> status = session.admin.Call(StatusRequest());
  if (!status.ok() || status->has_capacity()) return status;
  if (absl::Status sees = CheckSeesCluster(session); !sees.ok()) return sees;
  return absl::UnimplementedError(
      "metadata runs an older release that cannot report this: update storpool_metadata");
}

std::string ExplanationOf(const Finding& finding, const StatusAnswer& status, int64_t now_seconds) {
  const auto age =
      static_cast<uint64_t>(std::max<int64_t>(now_seconds - finding.since_seconds(), 0));
  std::string text = absl::StrCat(
      json::WordOf(finding.severity()), " (", finding.kind(), "): ", finding.text(),
      "\n  since:     ", FormatMoment(finding.since_seconds()), " UTC, ", FormatSeconds(age),
      " ago\n  cause:     ", finding.cause(), "\n  ends when: ", finding.ends(), "\n");
  const char* word = "details:   ";
  for (const Finding& other : status.findings()) {
    if (finding.kind() != "host-down" || other.detail_of() != finding.subject()) continue;
    absl::StrAppend(&text, "  ", std::exchange(word, "           "), other.text(), "\n");
  }
  word = "remedy:    ";
  for (const Finding::Remedy& remedy : finding.remedies()) {
    absl::StrAppend(&text, "  ", std::exchange(word, "or:        "),
                    remedy::Format(remedy, "               "), "\n");
  }
  return text;
}

// A node that refuses its only disk cannot register to say so, but its host can look.
std::string RefusedDisksOfThisHost() {
  const std::string file = server::SettingsPath();
  const auto layout = host::HostLayout::Of(
      file == server::kSettingsPath ? "" : std::filesystem::path(file).parent_path().string());
  const auto config = layout.ok() ? host::LoadHostConfig(*layout) : layout.status();
  if (!config.ok()) return "";
  env::BackgroundCall<std::string> look([disks = config->disks] {  // A drive may hang.
    std::string text;
    for (const std::string& disk : disks) {
      const absl::Status why = embed::CheckGrowsOverNothing(disk);
      if (!why.ok())
        absl::StrAppend(&text, "\nthis host's node refuses a disk: ", why.message(), "\n");
    }
    return text;
  });
  return look.HasEnded(Duration::Seconds(2)) ? look.Take() : "";
}

absl::StatusOr<Output> Explain(Session& session, const Arguments&) {
  const absl::StatusOr<StatusAnswer> status = StatusWithFindings(session);
  if (!status.ok()) return status.status();
  json::Json data = json::Json::array();
  std::string text;
  for (const Finding& finding : status->findings()) data.push_back(json::JsonOf(finding));
  std::vector<Finding> findings(status->findings().begin(), status->findings().end());
  // The reasons have their causes first.
  std::ranges::stable_sort(findings, {}, [&status](const Finding& finding) {
    return std::ranges::find(status->reasons(), finding.text()) - status->reasons().begin();
  });
  for (const Finding& finding : findings) {
    if (!finding.detail_of().empty()) continue;
    absl::StrAppend(&text, text.empty() ? "" : "\n",
                    ExplanationOf(finding, *status, session.world.now_seconds()));
  }
  const auto is_node_down = [](const Finding& one) { return one.kind() == "node-down"; };
  if (std::ranges::any_of(status->findings(), is_node_down)) text += RefusedDisksOfThisHost();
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
                  alarm.acknowledged() ? "yes" : "no", TextOf(alarm)});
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
  std::string text;
  for (const SiteInfo& site : capacity.sites()) {
    absl::StrAppend(&text, "site ", site.name(), ": ", FormatSize(site.stored_bytes()), " of ",
                    FormatSize(site.usable_bytes()), " stored\n");
  }
  return Output{.data = json::JsonOf(capacity),
                .generation = status->generation(),
                .table = Table::Properties({{"usable", SizeCell(capacity.usable_bytes())},
                                            {"stored", SizeCell(capacity.stored_bytes())},
                                            {"free", SizeCell(capacity.free_bytes())},
                                            {"provisioned", SizeCell(capacity.provisioned_bytes())},
                                            {"growth a day", GrowthCell(capacity)},
                                            {"full in", TimeCell(capacity.has_full_in_seconds(),
                                                                 capacity.full_in_seconds())}}),
                .text = text};
}

std::string PaceSentence(const GovernorStatusAnswer& governor) {
  std::string text =
      governor.work().empty() ? "no background work"
      : governor.beside_clients()
          ? absl::StrCat("clients are active: ", FormatSize(governor.pace_bytes_per_second()),
                         " per second for each disk")
          : "no client is active: at full speed";
  if (governor.latency_percent() != 0) {
    absl::StrAppend(&text, "; client p99 latency is ", governor.latency_percent(),
                    " % of baseline");
  }
  if (governor.limit_bytes_per_second() != 0) {
    absl::StrAppend(&text, "; limit ", FormatSize(governor.limit_bytes_per_second()),
                    " per second");
  }
  return text;
}

std::string DeadlineLine(const GovernorStatusAnswer& governor) {
  if (!governor.has_rebuild_deadline()) return "";
  const GovernorStatusAnswer::Deadline& deadline = governor.rebuild_deadline();
  const bool is_unpaced = deadline.light_load() && governor.beside_clients();
  return absl::StrCat(
      deadline.left_seconds() == 0
          ? "the rebuild deadline has passed"
          : absl::StrCat("the rebuild deadline is in ", FormatSeconds(deadline.left_seconds()),
                         " and needs ", FormatSize(deadline.min_bytes_per_second()),
                         " per second from each source disk"),
      is_unpaced ? "; client load is light, so resyncs and rebuilds are not paced\n" : "\n");
}

// The work that waits is not in the table, so that --watch ends.
std::string DefragmentationLines(const GovernorStatusAnswer& governor) {
  if (!governor.has_defragmentation_budget_percent()) return "";
  if (governor.defragmentation_budget_percent() == 0)
    return "defragmentation is off; 'mgmtConfig defragmentationBudget 10' turns it on\n";
  const auto& disks = governor.defragmentation();
  std::string text =
      absl::StrCat("defragmentation may write ", governor.defragmentation_budget_percent(),
                   " % of each disk per day");
  if (const auto least = std::ranges::min_element(disks, {}, &DiskDefragmentation::budget_bytes);
      least != disks.end()) {
    absl::StrAppend(&text, "; the least saved is ", FormatSize(least->budget_bytes()), " of ",
                    FormatSize(least->budget_max_bytes()), ", on disk ", least->disk());
  }
  static constexpr std::pair<DiskDefragmentation::State, const char*> kWaits[] = {
      {DiskDefragmentation::DISK_BUSY, "clients or resyncs keep the disk busy"},
      {DiskDefragmentation::BUDGET_SPENT,
       "the budget is spent; wait, or raise 'mgmtConfig defragmentationBudget'"},
      {DiskDefragmentation::DISK_FULL, "there is no space for copies; free some, or add disks"}};
  for (const auto& [state, why] : kWaits) {
    const auto first = std::ranges::find(disks, state, &DiskDefragmentation::state);
    if (first == disks.end()) continue;
    const auto others = std::ranges::count(disks, state, &DiskDefragmentation::state) - 1;
    absl::StrAppend(&text, "\ndefragmentation waits on disk ", first->disk(),
                    others == 0 ? "" : absl::StrCat(" and ", others, " more"), ": ", why);
  }
  return text + "\n";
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
    // Cleaning has no beginning to count from.
    const Cell done = work.kind() == "cleaning" ? Cell("-", "0") : SizeCell(work.done_bytes());
    table.AddRow({work.kind(), absl::StrCat(work.disks()), done, SizeCell(work.left_bytes()),
                  SizeCell(work.bytes_per_second()), time});
    absl::StrAppend(&progress, progress.empty() ? "" : "; ", work.kind(), ": ",
                    FormatSize(work.left_bytes()), " left, ", time.text);
  }
  return Output{
      .data = json::JsonOf(*answer),
      .generation = answer->generation(),
      .table = table,
      .text = PaceSentence(*answer) + "\n" + DeadlineLine(*answer) + DefragmentationLines(*answer),
      .work_goes_on = !answer->work().empty(),
      .progress = progress};
}

}  // namespace

bool IsCurrent(const RaisedAlarm& alarm, int64_t now_seconds) {
  return !alarm.acknowledged() &&
         std::max(alarm.at_seconds(), alarm.last_at_seconds()) > now_seconds - kAlarmSeconds;
}

std::string TextOf(const RaisedAlarm& alarm) {
  if (alarm.repeats() == 0) return alarm.text();
  return absl::StrCat(alarm.text(), " (", alarm.repeats() + 1, " times, last at ",
                      FormatMoment(alarm.last_at_seconds()), ")");
}

std::vector<Command> HealthCommands() {
  return {
      {.pattern = "explain",
       .summary = "Show each health problem with its start time, cause and remedies",
       .details =
           "The most severe finding comes first. Any one remedy is sufficient; words in capitals "
           "are placeholders. Look up the code in brackets in docs/operations/troubleshooting.md.",
       .run = Explain},
      {.pattern = "status monitor",
       .summary = "Show one line for Nagios, Icinga or Zabbix, with their exit codes",
       .details = "0: healthy. 1: not healthy, a warning, or an unacknowledged alarm of the last "
                  "day. 2: I/O is blocked or data is lost, or would be after one more disk "
                  "failure. 3: metadata does not answer.",
       .run = StatusForMonitor},
      {.pattern = "alarm list",
       .summary = "List the alarms raised since the metadata leader took over",
       .run = ListAlarms},
      {.pattern = "alarm NUMBER acknowledge",
       .summary = "Acknowledge an alarm: it stays listed but no longer counts",
       .values = {{.word = "NUMBER",
                   .value = "NUMBER",
                   .kind = Kind::kNumber,
                   .help = "See alarm list; or all.",
                   .min = 1,
                   .choices = {"all"}}},
       .example = "alarm all acknowledge",
       .run = AcknowledgeAlarm},
      {.pattern = "capacity",
       .summary = "Show the cluster's used and free space, and its growth rate",
       .details = "Covers the raw space of the disks that are up, mirrors included; template "
                  "status shows what volumes can use. Growth is available ten minutes "
                  "after a metadata leader takes over, and is averaged over at most a week.",
       .terms = {{"provisioned",
                  "Space that all volumes would use if fully written. With thin provisioning it "
                  "may exceed the capacity."}},
       .run = ShowCapacity},
      {.pattern = "governor status",
       .summary = "Show background work: its rate, and the bytes and time remaining",
       .may_watch = true,
       .details = "The rate adapts to client latency; mgmtConfig backgroundLimit caps it. With "
                  "--watch it exits when no work remains.",
       .terms = {{"resync", "A mirror that has returned receives the writes it missed."},
                 {"rebuild", "The chains of a lost disk are copied to other disks."},
                 {"relocation", "Chains move to match templates and placement groups."},
                 {"defragmentation",
                  "A resting disk copies scattered blocks together, so that "
                  "large reads are fast. -j shows each disk's budget."}},
       .run = ShowGovernor},
  };
}

}  // namespace storpool::cli
