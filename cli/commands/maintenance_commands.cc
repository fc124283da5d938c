// maintenance ..., mgmtConfig ...: nodes that are to be stopped, and the settings of the cluster.

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "cli/words/values.h"
#include "lib/base/limits.h"
#include "lib/base/size.h"
#include "lib/json/health.h"

namespace storpool::cli {
namespace {

MaintenanceMargins MarginsOf(const Arguments& arguments) {
  MaintenanceMargins margins;
  margins.set_copies_min(arguments.Id("minOkReplicas"));
  if (arguments.Has("maxReplicationDecrease"))
    margins.set_copies_lacking_max(arguments.Id("maxReplicationDecrease"));
  if (arguments.Has("maxNodesInMaintenance"))
    margins.set_nodes_max(arguments.Id("maxNodesInMaintenance"));
  if (arguments.Has("votingSafetyMargin"))
    margins.set_metadata_spare_min(arguments.Id("votingSafetyMargin"));
  return margins;
}

absl::StatusOr<Output> CheckMaintenance(Session& session, const Arguments& arguments) {
  MaintenanceStatusRequest request;
  request.set_node(arguments.Id("ID"));
  *request.mutable_margins() = MarginsOf(arguments);
  const absl::StatusOr<MaintenanceStatusAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  std::string text = absl::StrCat("node ", request.node(), answer->may_stop() ? " may" : " may not",
                                  " be stopped now\n");
  for (const std::string& obstacle : answer->obstacles())
    absl::StrAppend(&text, "  ", obstacle, "\n");
  for (const std::string& note : answer->notes()) absl::StrAppend(&text, "  note: ", note, "\n");
  return Output{.data = json::JsonOf(*answer),
                .generation = answer->generation(),
                .text = text,
                .work_goes_on = !answer->may_stop() && answer->passes_by_itself(),
                .all_well = answer->may_stop(),
                .progress = answer->may_stop() ? "" : answer->obstacles(0),
                .code_tells = true};
}

absl::StatusOr<Output> BeginMaintenance(Session& session, const Arguments& arguments) {
  MaintenanceSetRequest request;
  request.set_node(arguments.Id("ID"));
  request.set_duration_seconds(arguments.Number("duration"));
  request.set_description(arguments.Text("description"));
  *request.mutable_margins() = MarginsOf(arguments);
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> CompleteMaintenance(Session& session, const Arguments& arguments) {
  MaintenanceCompleteRequest request;
  request.set_node(arguments.Id("ID"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> ListMaintenance(Session& session, const Arguments&) {
  const absl::StatusOr<MaintenanceListAnswer> answer = session.admin.Call(MaintenanceListRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"nodeId", Table::Align::kRight},
               {"started"},
               {"remaining", Table::Align::kRight},
               {"description", Table::Align::kLeft, true}});
  for (const MaintenanceListAnswer::One& one : answer->nodes()) {
    const uint64_t left = one.remaining_seconds();
    table.AddRow({absl::StrCat(one.maintenance().node()),
                  FormatMoment(one.maintenance().started_seconds()),
                  {left == 0 ? "overrun" : FormatSeconds(left), absl::StrCat(left)},
                  one.maintenance().description()});
  }
  return Output{.data = json::JsonOf(*answer), .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> ListSettings(Session& session, const Arguments&) {
  const absl::StatusOr<SettingsListAnswer> answer = session.admin.Call(SettingsListRequest());
  if (!answer.ok()) return answer.status();
  const uint64_t delay = answer->settings().rebuild_delay_seconds();
  const uint64_t limit = answer->settings().background_limit_bytes_per_second();
  const uint64_t deadline = answer->settings().rebuild_deadline_seconds();
  const uint64_t retention = answer->settings().trash_retention_seconds();
  const uint64_t budget = answer->settings().shared_metadata_budget_bytes();
  // Below its feature level, nothing is defragmented.
  const uint32_t wear = answer->settings().defragmentation_budget_percent();
  return Output{
      .data = {{"rebuildDelay", delay},
               {"backgroundLimit", limit == 0 ? json::Json(nullptr) : json::Json(limit)},
               {"rebuildDeadline", deadline},
               {"trashRetention", retention},
               {"sharedMetadataBudget", budget == 0 ? json::Json(nullptr) : json::Json(budget)},
               {"defragmentationBudget", wear}},
      .generation = answer->generation(),
      .table = Table::Properties(
          {{"rebuildDelay", {FormatSeconds(delay), absl::StrCat(delay)}},
           {"backgroundLimit", limit == 0 ? Cell("-") : SizeCell(limit)},
           {"rebuildDeadline",
            {deadline == 0 ? "none" : FormatSeconds(deadline), absl::StrCat(deadline)}},
           {"trashRetention",
            {retention == 0 ? "off" : FormatSeconds(retention), absl::StrCat(retention)}},
           {"sharedMetadataBudget", budget == 0 ? Cell("default") : SizeCell(budget)},
           {"defragmentationBudget",
            {wear == 0 ? "off" : absl::StrCat(wear, " % a day"), absl::StrCat(wear)}}})};
}

absl::StatusOr<Output> SetRebuildDelay(Session& session, const Arguments& arguments) {
  SettingsUpdateRequest request;
  request.mutable_settings()->set_rebuild_delay_seconds(arguments.Number("TIME"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> SetRebuildDeadline(Session& session, const Arguments& arguments) {
  // An older metadata daemon would ignore the setting and answer OK.
  const absl::StatusOr<SettingsListAnswer> known = session.admin.Call(SettingsListRequest());
  if (!known.ok()) return known.status();
  if (!known->settings().has_rebuild_deadline_seconds()) {
    return absl::UnimplementedError(
        "the metadata daemon is too old for rebuildDeadline; upgrade it");
  }
  SettingsUpdateRequest request;
  request.mutable_settings()->set_rebuild_deadline_seconds(arguments.Number("TIME"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> SetBackgroundLimit(Session& session, const Arguments& arguments) {
  SettingsUpdateRequest request;
  request.mutable_settings()->set_background_limit_bytes_per_second(arguments.Number("RATE"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> SetDefragmentationBudget(Session& session, const Arguments& arguments) {
  SettingsUpdateRequest request;
  request.mutable_settings()->set_defragmentation_budget_percent(
      static_cast<uint32_t>(arguments.Number("PERCENT")));
  return ChangeOutput(session.admin.Call(request));
}

std::vector<Parameter> MarginParameters() {
  const auto margin = [](std::string_view word, std::string_view help) {
    return Parameter{
        .word = word, .value = "N", .kind = Kind::kNumber, .help = help, .max = kNodeIdMax + 1};
  };
  return {
      margin("minOkReplicas",
             "Copies of all data that must stay available; default: one, or the template's "
             "minCopies."),
      margin("maxReplicationDecrease", "Maximum number of copies that any data may be missing."),
      margin("maxNodesInMaintenance",
             "Maximum number of nodes in maintenance, including this one."),
      margin("votingSafetyMargin",
             "Metadata daemons beyond a quorum that must run on other machines.")};
}

std::vector<Command> SettingsCommands() {
  return {
      {.pattern = "mgmtConfig list",
       .summary = "Show the settings of the cluster",
       .run = ListSettings},
      {.pattern = "mgmtConfig rebuildDelay TIME",
       .summary = "Set how long a disk may be out before its chains are rebuilt on other disks",
       .values = {{.word = "TIME",
                   .value = "TIME",
                   .kind = Kind::kDuration,
                   .help = "Such as 30m; initially 10m."}},
       .details =
           "Also applies to disks that are already out; disk list and explain show the time left.",
       .example = "mgmtConfig rebuildDelay 30m",
       .run = SetRebuildDelay},
      {.pattern = "mgmtConfig rebuildDeadline TIME",
       .summary = "Set the time within which resyncs and rebuilds should complete",
       .values = {{.word = "TIME",
                   .value = "TIME",
                   .kind = Kind::kDuration,
                   .help =
                       "Such as 8h; initially 24h. With 0, client latency always comes first."}},
       .details =
           "They get the rate that meets the deadline, up to half of the drives' speed, even "
           "if client latency rises. backgroundLimit still applies. Needs feature level 4.",
       .example = "mgmtConfig rebuildDeadline 8h",
       .run = SetRebuildDeadline},
      {.pattern = "mgmtConfig backgroundLimit RATE",
       .summary =
           "Cap what each disk reads for resyncs, rebuilds, moves, scrubs and defragmentation",
       .values = {{.word = "RATE",
                   .value = "RATE",
                   .kind = Kind::kBandwidth,
                   .help = "Throughput per second, such as 50M; - for no limit.",
                   .choices = {kNoLimit}}},
       .details = "Garbage collection is not capped, because writes would stall.",
       .example = "mgmtConfig backgroundLimit 50M",
       .run = SetBackgroundLimit},
      {.pattern = "mgmtConfig defragmentationBudget PERCENT",
       .summary = "Set how much each disk may write per day to defragment itself",
       .values = {{.word = "PERCENT",
                   .value = "PERCENT",
                   .kind = Kind::kNumber,
                   .help = "Of the disk's size; initially 10. 0 turns defragmentation off.",
                   .max = 1000}},
       .details = "A disk saves up to twice its size, and starts with that. governor status shows "
                  "what is left. Needs feature level 6.",
       .example = "mgmtConfig defragmentationBudget 30",
       .run = SetDefragmentationBudget},
  };
}

}  // namespace

std::vector<Command> MaintenanceCommands() {
  const Parameter id = {.word = "ID",
                        .value = "ID",
                        .kind = Kind::kNumber,
                        .help = "0 to 63; see service list.",
                        .max = kNodeIdMax};
  std::vector<Command> commands = {
      {.pattern = "maintenance check node ID",
       .summary = "Check whether a node can be stopped safely now",
       .values = {id},
       .parameters = MarginParameters(),
       .may_watch = true,
       .details = "It can if all volumes stay available without it and without the nodes in "
                  "maintenance. The exit code is 0 if so, 4 if not. With --watch it waits for "
                  "temporary obstacles to clear.",
       .example = "maintenance check node 3",
       .run = CheckMaintenance},
      {.pattern = "maintenance set node ID",
       .summary = "Start the maintenance of a node, if it can be stopped safely",
       .values = {id},
       .parameters =
           Joined({{{.word = "duration",
                     .value = "TIME",
                     .kind = Kind::kDuration,
                     .help = "How long to postpone the rebuild of its chains, such as 30m.",
                     .required = true},
                    {.word = "description",
                     .value = "TEXT",
                     .kind = Kind::kPhrase,
                     .help = "The reason; quote it if it has spaces."}},
                   MarginParameters()}),
       .details = "This command does not stop the node. Until maintenance complete, checks of "
                  "other nodes treat it as stopped, and stopping it raises no alarm.",
       .example = "maintenance set node 3 duration 30m description kernel",
       .run = BeginMaintenance},
      {.pattern = "maintenance complete node ID",
       .summary = "End the maintenance of a node",
       .values = {id},
       .run = CompleteMaintenance},
      {.pattern = "maintenance list",
       .summary = "List the nodes in maintenance",
       .run = ListMaintenance},
  };
  for (Command& command : SettingsCommands()) commands.push_back(std::move(command));
  return commands;
}

}  // namespace storpool::cli
