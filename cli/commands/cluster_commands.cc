// status, service list.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/output/table.h"
#include "cli/words/values.h"
#include "lib/base/limits.h"
#include "lib/json/services.h"
#include "lib/json/work.h"

namespace storpool::cli {
namespace {

constexpr size_t kAlarmsShown = 10;

// The newest of the last day, indented as reasons are.
std::string AlarmLines(const StatusAnswer& answer, int64_t now_seconds) {
  std::vector<const RaisedAlarm*> recent;
  for (const RaisedAlarm& alarm : answer.alarms()) {
    if (IsCurrent(alarm, now_seconds)) recent.push_back(&alarm);
  }
  const size_t left_out = recent.size() - std::min(recent.size(), kAlarmsShown);
  std::string text;
  for (size_t i = left_out; i < recent.size(); ++i) {
    absl::StrAppend(&text, "  alarm: ", FormatMoment(recent[i]->at_seconds()), " ",
                    recent[i]->from(), ": ", TextOf(*recent[i]), "\n");
  }
  if (left_out > 0) {
    absl::StrAppend(&text, "  and ", left_out, " earlier; status -j shows all\n");
  }
  return text;
}

// The summary names the first reason. A host that is down has its details below it.
std::string FindingLines(const StatusAnswer& answer) {
  std::map<std::string, std::string> hosts, details;  // by text, and by subject
  std::set<std::string> shown;
  for (const Finding& finding : answer.findings()) {
    if (finding.kind() == "host-down") hosts[finding.text()] = finding.subject();
    if (finding.detail_of().empty()) continue;
    absl::StrAppend(&details[finding.detail_of()], "    ", finding.text(), "\n");
    shown.insert(finding.text());
  }
  std::string text;
  for (int i = 0; i < answer.reasons_size(); ++i) {
    const std::string& reason = answer.reasons(i);
    if (i > 0 && !shown.contains(reason)) absl::StrAppend(&text, "  ", reason, "\n");
    if (hosts.contains(reason)) text += details[hosts[reason]];
  }
  for (const std::string& warning : answer.warnings()) {
    if (!shown.contains(warning)) absl::StrAppend(&text, "  warning: ", warning, "\n");
  }
  return text;
}

absl::StatusOr<Output> ShowCluster(Session& session, const Arguments& arguments) {
  const absl::StatusOr<StatusAnswer> answer = session.admin.Call(StatusRequest());
  if (!answer.ok()) return answer.status();
  std::string text = answer->summary() + "\n";
  text += FindingLines(*answer);
  if (!answer->survival().text().empty()) {
    absl::StrAppend(&text, "  survives the loss of: ", answer->survival().text(), "\n");
  }
  if (answer->encrypts()) {
    absl::StrAppend(&text, "  encryption is on: ", answer->unencrypted_connections(),
                    " unencrypted connections\n");
  }
  text += AlarmLines(*answer, session.world.now_seconds());
  return Output{.data = json::JsonOf(*answer),
                .generation = answer->generation(),
                .text = text,
                .all_well = answer->healthy(),
                .code_tells = arguments.Has("check")};
}

absl::StatusOr<Output> ClearAlarms(Session& session, const Arguments&) {
  return ChangeOutput(session.admin.Call(AlarmClearRequest()));
}

// "3d 04:05:06", or "04:05:06".
std::string UptimeText(int64_t seconds) {
  if (seconds < 0) seconds = 0;  // two clocks that differ
  const int64_t days = seconds / 86400;
  const std::string time =
      absl::StrFormat("%02d:%02d:%02d", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
  return days == 0 ? time : absl::StrCat(days, "d ", time);
}

absl::StatusOr<Output> ServiceList(Session& session, const Arguments&) {
  const absl::StatusOr<ServiceListAnswer> answer = session.admin.Call(ServiceListRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"kind"},
               {"id", Table::Align::kRight},
               {"status"},
               {"address"},
               {"ver"},
               {.title = "uptime", .align = Table::Align::kRight, .spare = 2},
               {"disks", Table::Align::kLeft, true},
               {.title = "name", .spare = 3},
               {.title = "fault set", .spare = 1},
               {"host"}});
  json::Json data = json::Json::array();
  for (const Service& service : answer->services()) {
    data.push_back(json::JsonOf(service));
    const std::string status = !service.up() ? "down" : service.active() ? "active" : "running";
    table.AddRow(
        {service.kind(), absl::StrCat(service.id()), status, service.address(), service.version(),
         service.up() ? UptimeText(session.world.now_seconds() - service.up_since_seconds()) : "-",
         absl::StrJoin(service.disks(), " "), service.name(), service.fault_set(), service.host()});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> ClientStatus(Session& session, const Arguments&) {
  const absl::StatusOr<ClientStatusAnswer> answer = session.admin.Call(ClientStatusRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"client", Table::Align::kRight},
               {"status"},
               {"generation", Table::Align::kRight},
               {"client generation", Table::Align::kRight},
               {"delay ms", Table::Align::kRight}});
  json::Json data = json::Json::array();
  for (const ClientStatusAnswer::One& client : answer->clients()) {
    data.push_back(json::JsonOf(client));
    table.AddRow({absl::StrCat(client.id()), client.status(), absl::StrCat(client.generation()),
                  absl::StrCat(client.client_generation()), absl::StrCat(client.delay_ms())});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> ForgetNode(Session& session, const Arguments& arguments) {
  ServiceForgetRequest request;
  request.set_node(arguments.Id("ID"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> ForgetClient(Session& session, const Arguments& arguments) {
  ServiceForgetRequest request;
  request.set_client(arguments.Id("ID"));
  return ChangeOutput(session.admin.Call(request));
}

}  // namespace

std::vector<Command> ClusterCommands() {
  return {
      {.pattern = "status",
       .summary = "Show cluster health",
       .parameters = {{.word = "check",
                       .kind = Kind::kFlag,
                       .help = "For monitoring: exit with 0 if healthy, 4 if not, and another code "
                               "if the state is unknown."}},
       .details = "Prints a summary line, then further problems, warnings, what loss the cluster "
                  "survives (see whatIf), and the ten newest "
                  "alarms of the last day (times in UTC). Without check, the exit code is 0 "
                  "whenever metadata answers. Run explain for remedies.",
       .run = ShowCluster},
      {.pattern = "alarm clear",
       .summary = "Clear the alarms that status shows",
       .details = "Problems that persist are still reported by status.",
       .run = ClearAlarms},
      {.pattern = "service list",
       .summary = "List the daemons: metadata, servers (nodes), clients",
       .terms = {{"server", "StorPool's word for a node."},
                 {"active", "The metadata leader."},
                 {"fault set",
                  "A failure domain, such as a rack: nodes that may fail together. Mirrors are "
                  "placed in different fault sets. Set it with host NAME rack."}},
       .run = ServiceList},
      {.pattern = "service node ID forget",
       .summary = "Forget a node that is permanently down",
       .values = {{.word = "ID",
                   .value = "ID",
                   .kind = Kind::kNumber,
                   .help = "0 to 63; see service list.",
                   .max = kNodeIdMax}},
       .details = "Forget its disks first. After metadata restore, changes are blocked until every "
                  "known node has registered; this command then also accepts a lost node that has "
                  "disks. A forgotten node registers again if it starts.",
       .example = "service node 3 forget",
       .run = ForgetNode},
      {.pattern = "service client ID forget",
       .summary = "Forget a client that is permanently down",
       .values = {{.word = "ID",
                   .value = "ID",
                   .kind = Kind::kNumber,
                   .help = "1 to 4095; see service list.",
                   .min = 1,
                   .max = kClientIdMax}},
       .details = "Detach its volumes first, with force yes.",
       .example = "service client 7 forget",
       .run = ForgetClient},
      {.pattern = "client status",
       .summary = "Show whether each client has the current configuration: ok, updating, down",
       .run = ClientStatus},
  };
}

}  // namespace storpool::cli
