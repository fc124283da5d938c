// metadata status, metadata remove: the daemons that share metadata's log.
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/output/table.h"
#include "lib/server/membership/fault_tolerance.h"

namespace storpool::cli {
namespace {

using Daemon = MetadataStatusAnswer::Daemon;
using EtcdMember = MetadataStatusAnswer::EtcdMember;

const char* StatusOf(const Daemon& daemon) {
  return daemon.leads() ? "leads" : daemon.runs() ? "follows" : "away";
}

const char* StatusOf(const EtcdMember& member) {
  if (!member.answers()) return "away";
  if (member.learner()) return "learner";
  return member.lacks_majority() ? "no majority" : member.leads() ? "leads" : "follows";
}

json::Json JsonOf(const Daemon& daemon) {
  return {{"name", daemon.name()},      {"address", daemon.address()},
          {"status", StatusOf(daemon)}, {"commandsBehind", daemon.commands_behind()},
          {"host", daemon.host()},      {"witness", daemon.witness()}};
}

json::Json JsonOf(const EtcdMember& member) {
  return {{"name", member.name()},
          {"address", member.address()},
          {"status", StatusOf(member)},
          {"version", member.version()},
          {"databaseSize", member.database_bytes()},
          {"databaseQuota", member.quota_bytes()},
          {"alarms", json::ArrayOf(member.alarms())}};
}

json::Json JsonOf(const MetadataStatusAnswer& answer) {
  json::Json daemons = json::Json::array(), etcd = json::Json::array();
  for (const Daemon& daemon : answer.daemons()) daemons.push_back(JsonOf(daemon));
  for (const EtcdMember& member : answer.etcd()) etcd.push_back(JsonOf(member));
  return {{"term", answer.term()},
          {"daemons", daemons},
          {"etcd", etcd},
          {"outlook", answer.outlook()},
          {"standsStill", answer.stands_still()},
          {"warnings", json::ArrayOf(answer.warnings())}};
}

Table TableOf(const MetadataStatusAnswer& answer) {
  Table table({{"kind"},
               {"address"},
               {"status"},
               {"behind", Table::Align::kRight},
               {"version"},
               {"database", Table::Align::kRight},
               {.title = "quota", .align = Table::Align::kRight, .spare = 1},
               {"alarms", Table::Align::kLeft, true},
               {.title = "name", .spare = 2},
               {"host"}});
  for (const Daemon& daemon : answer.daemons()) {
    table.AddRow({daemon.witness() ? "witness" : "metadata", daemon.address(), StatusOf(daemon),
                  absl::StrCat(daemon.commands_behind()), "", "", "", "", daemon.name(),
                  daemon.host()});
  }
  for (const EtcdMember& member : answer.etcd()) {
    table.AddRow({"etcd", member.address(), StatusOf(member), "", member.version(),
                  SizeCell(member.database_bytes()), SizeCell(member.quota_bytes()),
                  absl::StrJoin(member.alarms(), " "), member.name(), ""});
  }
  return table;
}

// "10.0.0.1:7480 leads in term 7; any one may be lost", and the warnings.
std::string TextOf(const MetadataStatusAnswer& answer) {
  std::string text;
  for (const Daemon& daemon : answer.daemons()) {
    if (daemon.leads())
      text = absl::StrCat(daemon.address(), " leads in term ", answer.term(), "; ");
  }
  absl::StrAppend(&text, answer.outlook(), "\n");
  for (const std::string& warning : answer.warnings()) {
    absl::StrAppend(&text, "  warning: ", warning, "\n");
  }
  if (const std::string note = server::EtcdUpgradeNote(answer); !note.empty()) {
    absl::StrAppend(&text, "  note: ", note, "\n");
  }
  return text;
}

absl::StatusOr<Output> ShowMetadata(Session& session, const Arguments&) {
  const absl::StatusOr<MetadataStatusAnswer> answer = session.admin.Call(MetadataStatusRequest());
  if (!answer.ok()) return answer.status();
  Output output{
      .data = JsonOf(*answer), .generation = answer->generation(), .text = TextOf(*answer)};
  const bool shares_log = answer->daemons_size() > 1 || !answer->etcd().empty();
  if (shares_log) output.table = TableOf(*answer);
  return output;
}

absl::StatusOr<Output> Remove(Session& session, const Arguments& arguments) {
  MetadataRemoveRequest request;
  request.set_daemon(arguments.Text("DAEMON"));
  request.set_force(arguments.Has("force"));
  return ChangeOutput(session.admin.Call(request));
}

}  // namespace

std::vector<Command> MetadataStatusCommands() {
  return {
      {.pattern = "metadata status",
       .summary = "Show the metadata leader, the daemons ready for failover, and etcd's quorum",
       .terms = {{"behind", "Commands that a daemon has not applied yet."},
                 {"quota",
                  "Size limit of etcd's database; a full database accepts no changes. etcd before "
                  "3.6 does not report it, so its default of 2 GiB is shown."}},
       .run = ShowMetadata},
      {.pattern = "metadata remove DAEMON",
       .summary = "Permanently remove a metadata daemon and its etcd member",
       .values = {{.word = "DAEMON",
                   .value = "DAEMON",
                   .help = "Its address or its name; see metadata status."}},
       .parameters = {{.word = "force",
                       .kind = Kind::kFlag,
                       .help = "Even if it is running; the daemon then exits.",
                       .choices = {"yes"}}},
       .details =
           "Also use it for a lost daemon, so that nothing waits for it. To add the machine again, "
           "use metadata add and join with an empty directory. The last daemon cannot be removed.",
       .example = "metadata remove 10.0.0.3:7480",
       .run = Remove},
  };
}

}  // namespace storpool::cli
