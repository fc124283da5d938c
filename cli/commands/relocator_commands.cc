// relocator ..., task list: data on its way.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "lib/base/size.h"
#include "lib/json/placement.h"
#include "lib/json/work.h"

namespace storpool::cli {
namespace {

using Align = Table::Align;

constexpr std::string_view kUsageHelp =
    "Bytes are those of the chains that a disk serves now, and will serve after all moves.";
constexpr std::string_view kUsageOfTemplateHelp =
    "Chains belong to a template, so the output covers all its volumes.";

// "relocator on, no volumes to relocate".
std::string Sentence(const RelocatorStatusAnswer& status) {
  std::string text = absl::StrCat("relocator ", status.on() ? "on" : "off", ", ");
  if (status.volumes_to_relocate() == 0) return text + "no volumes to relocate";
  absl::StrAppend(&text, status.volumes_to_relocate(),
                  status.volumes_to_relocate() == 1 ? " volume" : " volumes",
                  " to relocate: ", status.chains_to_move(), " chains to move, ",
                  status.chains_moving(), " moving");
  if (status.bytes_left() > 0) {
    absl::StrAppend(&text, ", ", FormatSize(status.bytes_done()), " done, ",
                    FormatSize(status.bytes_left()), " left");
  }
  if (!status.blocked().empty()) absl::StrAppend(&text, "; blocked: ", status.blocked());
  return text;
}

absl::StatusOr<Output> ShowRelocator(Session& session, const Arguments&) {
  const absl::StatusOr<RelocatorStatusAnswer> answer = session.admin.Call(RelocatorStatusRequest());
  if (!answer.ok()) return answer.status();
  const bool idle = answer->volumes_to_relocate() == 0;
  const std::string sentence = Sentence(*answer);
  return Output{.data = json::JsonOf(*answer),
                .generation = answer->generation(),
                .text = sentence + "\n",
                .work_goes_on = answer->on() && !idle &&
                                (answer->blocked().empty() || answer->chains_moving() > 0),
                .all_well = idle,
                .progress = sentence};
}

absl::StatusOr<Output> Set(Session& session, bool on) {
  RelocatorSetRequest request;
  request.set_on(on);
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> On(Session& session, const Arguments&) { return Set(session, true); }

absl::StatusOr<Output> Off(Session& session, const Arguments&) { return Set(session, false); }

absl::StatusOr<Output> Disks(Session& session, const RelocatorDisksRequest& request) {
  const absl::StatusOr<RelocatorDisksAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  Table table({{"disk", Align::kRight},
               {"server", Align::kRight},
               {"chains", Align::kRight},
               {"target", Align::kRight},
               {"stored", Align::kRight},
               {"stored target", Align::kRight},
               {"to recover", Align::kRight},
               {"status"}});
  json::Json data = json::JsonOf(*answer);
  for (const RelocatorDisksAnswer::One& disk : answer->disks()) {
    table.AddRow({absl::StrCat(disk.disk()), absl::StrCat(disk.node()), absl::StrCat(disk.chains()),
                  absl::StrCat(disk.chains_target()), SizeCell(disk.stored_bytes()),
                  SizeCell(disk.stored_target_bytes()), SizeCell(disk.to_recover_bytes()),
                  disk.up() ? "up" : "down"});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> MovesOfAllDisks(Session& session, const Arguments&) {
  return Disks(session, RelocatorDisksRequest());
}

absl::StatusOr<Output> DisksOf(Session& session, const Arguments& arguments, bool snapshot) {
  RelocatorDisksRequest request;
  request.set_volume(arguments.Text("NAME"));
  request.set_snapshot(snapshot);
  return Disks(session, request);
}

absl::StatusOr<Output> DisksOfVolume(Session& session, const Arguments& arguments) {
  return DisksOf(session, arguments, false);
}

absl::StatusOr<Output> DisksOfSnapshot(Session& session, const Arguments& arguments) {
  return DisksOf(session, arguments, true);
}

absl::StatusOr<Output> Tasks(Session& session, const Arguments&) {
  const absl::StatusOr<TaskListAnswer> answer = session.admin.Call(TaskListRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"disk", Align::kRight},
               {"task"},
               {"name", Align::kLeft, true},
               {"total obj", Align::kRight},
               {"completed", Align::kRight},
               {"remaining", Align::kRight},
               {"% complete", Align::kRight},
               {"left", Align::kRight}});
  json::Json data = json::Json::array();
  uint64_t left = 0;
  std::string waits;
  for (const Task& task : answer->tasks()) {
    if (!task.waits_for().empty()) {
      absl::StrAppend(&waits, task.kind(), " ", task.name(), " waits for ", task.waits_for(), "\n");
    }
    data.push_back(json::JsonOf(task));
    left += task.bytes_left();
    const uint64_t completed = std::min(task.completed(), task.all());
    table.AddRow({json::IsOfDisk(task) ? absl::StrCat(task.disk()) : "-", task.kind(), task.name(),
                  absl::StrCat(task.all()), absl::StrCat(task.completed()),
                  absl::StrCat(task.all() - completed),
                  task.all() == 0 ? "-" : absl::StrCat(completed * 100 / task.all()),
                  SizeCell(task.bytes_left())});
  }
  return Output{
      .data = data,
      .generation = answer->generation(),
      .table = table,
      .text = waits,
      .work_goes_on = !answer->tasks().empty(),
      .progress = absl::StrCat(answer->tasks_size(), " tasks, ", FormatSize(left), " left")};
}

}  // namespace

std::vector<Command> RelocatorCommands() {
  return {
      {.pattern = "relocator status",
       .summary = "Show the progress of a rebalance or drain",
       .may_watch = true,
       .details =
           "With --watch the exit code is 0 once nothing needs to move and no disk in softEject "
           "has chains, and 4 if data needs to move but the relocator is off or blocked.",
       .run = ShowRelocator},
      {.pattern = "relocator on",
       .summary = "Rebalance data automatically to match templates and placement groups",
       .run = On},
      {.pattern = "relocator off",
       .summary = "Stop the rebalance; moves in progress finish first",
       .run = Off},
      {.pattern = "relocator disks",
       .summary = "Show each disk's current and planned usage",
       .details = kUsageHelp,
       .run = MovesOfAllDisks},
      {.pattern = "relocator volume NAME disks",
       .summary = "Show each disk's current and planned usage for one volume",
       .details = kUsageOfTemplateHelp,
       .run = DisksOfVolume},
      {.pattern = "relocator snapshot NAME disks",
       .summary = "Show each disk's current and planned usage for one snapshot",
       .details = kUsageOfTemplateHelp,
       .run = DisksOfSnapshot},
      {.pattern = "task list",
       .summary = "List background tasks: recovery, relocator, delete, fill, merge",
       .may_watch = true,
       .details = "With --watch it exits when no task remains.",
       .run = Tasks},
  };
}

}  // namespace storpool::cli
