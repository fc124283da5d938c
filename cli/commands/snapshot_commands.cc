// volume NAME snapshot, volume groupSnapshot, snapshot ...
#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/commands/objects.h"
#include "cli/commands/policy.h"
#include "cli/words/values.h"
#include "lib/base/check.h"
#include "lib/json/volumes.h"

namespace storpool::cli {
namespace {

using Align = Table::Align;
using Shown = Table::Shown;

// "T" transient, "A" named by itself, "B" bound, "M" migrating, "P" public.
std::string Flags(const VolumeInfoAnswer& info) {
  const Volume& snapshot = info.volume();
  return absl::StrCat(snapshot.transient() ? "T" : "", snapshot.auto_name() ? "A" : "",
                      snapshot.bound() ? "B" : "", info.migrating() ? "M" : "",
                      snapshot.is_public() ? "P" : "");
}

absl::StatusOr<Output> ListSnapshots(Session& session, const Arguments& arguments) {
  SnapshotListRequest request;
  if (arguments.Has("NAME")) {
    request.set_volume(arguments.Text("NAME"));
    request.set_snapshot(false);
  }
  if (arguments.Has("project")) {
    SP_RETURN_IF_ERROR(FilterByProject(session, arguments, *request.mutable_filter()));
  }
  const absl::StatusOr<VolumeListAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  Table table({{"snapshot"},
               {"size", Align::kRight},
               {.title = "rdnd.", .align = Align::kRight, .spare = 5},
               {.title = "placeHead", .spare = 12},
               {.title = "placeAll", .spare = 10},
               {.title = "placeTail", .spare = 11},
               {.title = "created on", .may_break = true, .spare = 1},
               {.title = "targetDeleteDate", .may_break = true, .spare = 3},
               {.title = "volume", .spare = 2},
               {.title = "parent", .spare = 7},
               {.title = "template", .spare = 4},
               {.title = "iops", .align = Align::kRight, .spare = 8},
               {.title = "bw", .align = Align::kRight, .spare = 9},
               {"flags"},
               {.title = "tags", .may_break = true, .spare = 6},
               {"globalId", Align::kLeft, false, Shown::kPrograms},
               {.title = "project", .shown = Shown::kIfAny, .spare = 1}});
  json::Json data = json::Json::array();
  for (const VolumeInfoAnswer& info : answer->volumes()) {
    data.push_back(json::JsonOf(info));
    const Volume& snapshot = info.volume();
    const storpool::Table& t = info.table();
    const auto moment = [](int64_t seconds) {
      return Cell(FormatMoment(seconds), absl::StrCat(seconds));
    };
    table.AddRow({snapshot.name(), SizeCell(snapshot.size_bytes()), absl::StrCat(t.replication()),
                  t.place_head(), t.place_all(), t.place_tail(), moment(snapshot.created_seconds()),
                  moment(snapshot.delete_at_seconds()), info.on_volume(), info.parent_name(),
                  snapshot.template_name(), IopsCell(snapshot.limits()),
                  BandwidthCell(snapshot.limits()), Flags(info), TagsText(snapshot.tags()),
                  snapshot.global_id(), snapshot.project()});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> Take(Session& session, SnapshotCreateRequest request,
                            const Arguments& arguments) {
  request.set_bind(arguments.Has("bound"));
  TakeTags(arguments, *request.mutable_tags());
  if (absl::Status s = TakeExpiry(arguments, request); !s.ok()) return s;
  const absl::StatusOr<SnapshotCreateAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  std::string text = "OK\n";
  for (const SnapshotCreateAnswer::One& one : answer->snapshots()) {
    absl::StrAppend(&text, "snapshot ", one.snapshot(), " is ~", one.snapshot_global_id(), "\n");
  }
  return Output{.data = request.group() ? json::GroupSnapshot(*answer) : json::OneSnapshot(*answer),
                .generation = answer->generation(),
                .text = text};
}

absl::StatusOr<Output> TakeOne(Session& session, const Arguments& arguments) {
  SnapshotCreateRequest request;
  SnapshotCreateRequest::One& one = *request.add_volumes();
  one.set_volume(arguments.Text("NAME"));
  one.set_name(arguments.Text("SNAPSHOT"));
  return Take(session, request, arguments);
}

absl::StatusOr<Output> TakeGroup(Session& session, const Arguments& arguments) {
  SnapshotCreateRequest request;
  request.set_group(true);
  for (const Arguments::Value& value : arguments.All("VOLUME")) {
    // "=" stands in no name.
    const size_t equals = value.text.find('=');
    SnapshotCreateRequest::One& one = *request.add_volumes();
    one.set_volume(value.text.substr(0, equals));
    if (equals != std::string::npos) one.set_name(value.text.substr(equals + 1));
  }
  return Take(session, request, arguments);
}

absl::StatusOr<Output> ShowSnapshot(Session& session, const Arguments& arguments) {
  return InfoOutput(session, arguments.Text("NAME"), true);
}

absl::StatusOr<Output> DescribeSnapshot(Session& session, const Arguments& arguments) {
  return DescribeOutput(session, arguments.Text("NAME"), true);
}

absl::StatusOr<Output> ChangeSnapshot(Session& session, const Arguments& arguments) {
  if (arguments.Has("bind") && arguments.Has("unbind")) {
    return UsageError("\"bind\" and \"unbind\" are mutually exclusive");
  }
  VolumeUpdateRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_snapshot(true);
  if (arguments.Has("rename")) request.set_rename(arguments.Text("rename"));
  if (arguments.Has("template")) request.set_template_name(arguments.Text("template"));
  if (arguments.Has("bind") || arguments.Has("unbind")) request.set_bind(arguments.Has("bind"));
  if (arguments.Has("public")) request.set_is_public(arguments.Text("public") == "on");
  if (const auto limits = GivenLimits(arguments)) *request.mutable_limits() = *limits;
  TakeTags(arguments, *request.mutable_tags());
  if (absl::Status s = TakeExpiry(arguments, request); !s.ok()) return s;
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> RemoveSnapshot(Session& session, const Arguments& arguments) {
  VolumeDeleteRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_snapshot(true);
  return ChangeOutput(session.admin.Call(request));
}

std::vector<Parameter> TakeParameters() {
  return Joined(
      {{TagParameter(),
        {.word = "bound",
         .kind = Kind::kFlag,
         .help = "Delete it automatically with the last volume or snapshot derived from it."}},
       ExpiryParameters()});
}

Command UpdateCommand(std::string_view pattern) {
  return {
      .pattern = pattern,
      .summary = "Change a snapshot's name, tags, template, limits or expiry",
      .parameters = Joined(
          {{{.word = "rename", .value = "NEW", .help = "The new name."},
            {.word = "template",
             .value = "TEMPLATE",
             .help = "Sets replication, placement and limits; see template list."},
            {.word = "bind",
             .kind = Kind::kFlag,
             .help = "Delete it automatically with the last volume or snapshot derived from it."},
            {.word = "unbind", .kind = Kind::kFlag, .help = "It stays."},
            {.word = "public",
             .value = "on|off",
             .kind = Kind::kChoice,
             .help = "Whether every project may clone it, and so read it.",
             .choices = {"on", "off"}},
            TagParameter()},
           LimitParameters(),
           ExpiryParameters()}),
      .wants_parameter = true,
      .example = "snapshot db1-monday deleteAfter 7d",
      .run = ChangeSnapshot};
}

}  // namespace

std::vector<Command> SnapshotCommands() {
  return {
      {.pattern = "volume NAME snapshot [SNAPSHOT]",
       .summary = "Take a snapshot of a volume; it may be in use",
       .values = {{.word = "SNAPSHOT",
                   .value = "SNAPSHOT",
                   .help = "Snapshot name; default: the volume's name, @ and a number."}},
       .parameters = TakeParameters(),
       .example = "volume db1 snapshot db1-monday deleteAfter 7d",
       .run = TakeOne},
      {.pattern = "volume groupSnapshot VOLUME...",
       .summary = "Take crash-consistent snapshots of several volumes at the same instant",
       .values = {{.word = "VOLUME",
                   .value = "VOLUME[=SNAPSHOT]",
                   .help = "A volume and, optionally, the name of its snapshot."}},
       .parameters = TakeParameters(),
       .details =
           "Use it for a machine with several disks. Either all snapshots are taken or none.",
       .example = "volume groupSnapshot db1=db1-monday log1=log1-monday tag vm=17",
       .run = TakeGroup},
      {.pattern = "volume NAME list snapshots",
       .summary = "List the snapshots that a volume depends on",
       .run = ListSnapshots},
      {.pattern = "snapshot list",
       .summary = "List the snapshots",
       .parameters = {{.word = "project",
                       .value = "PROJECT",
                       .help = "Only those of this project."}},
       .details = "A * before the name means that it is being deleted. Flags: A anonymous, B "
                  "bound, T transient (created for a clone, deleted automatically), M migrating, P "
                  "public.",
       .run = ListSnapshots},
      {.pattern = "snapshot NAME info", .summary = "Show one snapshot", .run = ShowSnapshot},
      {.pattern = "snapshot NAME describe",
       .summary = "Show a snapshot's placement: the disks of its chains",
       .run = DescribeSnapshot},
      UpdateCommand("snapshot NAME update"),
      UpdateCommand("snapshot NAME"),
      {.pattern = "snapshot NAME delete NAME",
       .summary = "Delete a snapshot, in the background; repeat its name to confirm",
       .details = "Volumes and snapshots derived from it keep their data. Follow progress with "
                  "volume status --watch.",
       .example = "snapshot db1-monday delete db1-monday",
       .run = RemoveSnapshot},
  };
}

}  // namespace storpool::cli
