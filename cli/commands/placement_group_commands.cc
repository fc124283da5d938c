// placementGroup ...
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/output/table.h"
#include "lib/base/limits.h"
#include "lib/json/placement.h"

namespace storpool::cli {
namespace {

absl::StatusOr<Output> ListGroups(Session& session, const Arguments& arguments) {
  PlacementGroupListRequest request;
  request.set_name(arguments.Text("NAME"));
  const absl::StatusOr<PlacementGroupListAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  Table table({{"name"}, {"disks", Table::Align::kLeft, true}});
  std::string notes;
  for (const PlacementGroup& group : answer->groups()) {
    if (group.encrypted_only())
      absl::StrAppend(&notes, group.name(), " takes only encrypted disks\n");
    table.AddRow({group.name(), absl::StrJoin(group.disks(), " ")});
  }
  // As PlacementGroupDescribe has one, and PlacementGroupsList all.
  const bool one = arguments.Has("NAME") && answer->groups_size() == 1;
  json::Json data = one ? json::JsonOf(answer->groups(0)) : json::JsonOf(*answer);
  return Output{.data = data, .generation = answer->generation(), .table = table, .text = notes};
}

PlacementGroupUpdateRequest GroupChangeOf(const Arguments& arguments) {
  PlacementGroupUpdateRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_rename(arguments.Text("rename"));
  if (arguments.Has("encryptedOnly"))
    request.set_encrypted_only(arguments.Text("encryptedOnly") == "on");
  for (const Arguments::Value& disk : arguments.All("addDisk")) {
    request.add_add_disks(static_cast<uint32_t>(disk.number));
  }
  for (const Arguments::Value& disk : arguments.All("rmDisk")) {
    request.add_remove_disks(static_cast<uint32_t>(disk.number));
  }
  return request;
}

absl::StatusOr<Output> MakeGroup(Session& session, const Arguments& arguments) {
  PlacementGroupUpdateRequest request = GroupChangeOf(arguments);
  request.set_only_create(true);
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> ChangeGroup(Session& session, const Arguments& arguments) {
  return ChangeOutput(session.admin.Call(GroupChangeOf(arguments)));
}

absl::StatusOr<Output> RemoveGroup(Session& session, const Arguments& arguments) {
  PlacementGroupDeleteRequest request;
  request.set_name(arguments.Text("NAME"));
  return ChangeOutput(session.admin.Call(request));
}

}  // namespace

std::vector<Command> PlacementGroupCommands() {
  const Parameter add = {.word = "addDisk",
                         .value = "ID",
                         .kind = Kind::kNumber,
                         .help = "A disk to add, 0 to 4095; may be repeated.",
                         .repeated = true,
                         .max = kDiskIdMax};
  const Parameter remove = {.word = "rmDisk",
                            .value = "ID",
                            .kind = Kind::kNumber,
                            .help = "A disk to remove; may be repeated.",
                            .repeated = true,
                            .max = kDiskIdMax};
  const Parameter rename = {.word = "rename", .value = "NEW", .help = "The new name."};
  const Parameter encrypted = {.word = "encryptedOnly",
                               .value = "on|off",
                               .kind = Kind::kChoice,
                               .help = "Refuses unencrypted disks. Needs feature level 4.",
                               .choices = {"on", "off"}};
  return {
      {.pattern = "placementGroup list",
       .summary = "List the placement groups and their disks",
       .run = ListGroups},
      {.pattern = "placementGroup NAME list",
       .summary = "List the disks of one placement group",
       .run = ListGroups},
      {.pattern = "placementGroup NAME create",
       .summary = "Create a placement group: a set of disks that templates place mirrors on",
       .parameters = {add, encrypted},
       .example = "placementGroup ssd create addDisk 101 addDisk 201 addDisk 301",
       .run = MakeGroup},
      {.pattern = "placementGroup NAME",
       .summary = "Add or remove disks of a placement group, or rename it",
       .parameters = {add, remove, rename, encrypted},
       .wants_parameter = true,
       .details = "The group is created if it does not exist, except with rename.",
       .example = "placementGroup ssd addDisk 102 rmDisk 101",
       .run = ChangeGroup},
      {.pattern = "placementGroup NAME delete NAME",
       .summary =
           "Delete a placement group that no template or volume uses; repeat its name to confirm",
       .run = RemoveGroup},
  };
}

}  // namespace storpool::cli
