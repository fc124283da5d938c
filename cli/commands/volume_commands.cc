// volume list, volume NAME info ...: what volumes are.
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/commands/objects.h"
#include "cli/commands/policy.h"
#include "cli/output/table.h"
#include "cli/words/values.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/json/volumes.h"

namespace storpool::cli {
namespace {

using Align = Table::Align;
using Shown = Table::Shown;

absl::StatusOr<Output> ListVolumes(Session& session, const Arguments& arguments) {
  VolumeListRequest request;
  if (arguments.Has("project")) {
    SP_RETURN_IF_ERROR(FilterByProject(session, arguments, *request.mutable_filter()));
  }
  const absl::StatusOr<VolumeListAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  Table table({{"volume"},
               {"size", Align::kRight},
               {.title = "rdnd.", .align = Align::kRight, .spare = 2},
               {.title = "placeHead", .spare = 9},
               {.title = "placeAll", .spare = 7},
               {.title = "placeTail", .spare = 8},
               {.title = "iops", .align = Align::kRight, .spare = 5},
               {.title = "bw", .align = Align::kRight, .spare = 6},
               {.title = "parent", .spare = 4},
               {.title = "template", .spare = 1},
               {"flags"},
               {.title = "tags", .may_break = true, .spare = 3},
               {"globalId", Align::kLeft, false, Shown::kPrograms},
               {.title = "project", .shown = Shown::kIfAny, .spare = 1}});
  json::Json data = json::Json::array();
  for (const VolumeInfoAnswer& info : answer->volumes()) {
    data.push_back(json::JsonOf(info));
    const Volume& volume = info.volume();
    const storpool::Table& t = info.table();
    table.AddRow({volume.name(), SizeCell(volume.size_bytes()), absl::StrCat(t.replication()),
                  t.place_head(), t.place_all(), t.place_tail(), IopsCell(volume.limits()),
                  BandwidthCell(volume.limits()), info.parent_name(), volume.template_name(),
                  info.migrating() ? "M" : "", TagsText(volume.tags()), volume.global_id(),
                  volume.project()});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> ShowVolume(Session& session, const Arguments& arguments) {
  return InfoOutput(session, arguments.Text("NAME"), false);
}

absl::StatusOr<Output> DescribeVolume(Session& session, const Arguments& arguments) {
  return DescribeOutput(session, arguments.Text("NAME"), false);
}

}  // namespace

std::vector<Command> VolumeCommands() {
  return {
      {.pattern = "volume list",
       .summary = "List the volumes",
       .parameters = {{.word = "project",
                       .value = "PROJECT",
                       .help = "Only those of this project."}},
       .details = "Flag M: the volume's chains are migrating to other disks.",
       .run = ListVolumes},
      {.pattern = "volume NAME info", .summary = "Show one volume", .run = ShowVolume},
      {.pattern = "volume NAME describe",
       .summary = "Show a volume's placement: the disks of its chains",
       .run = DescribeVolume},
  };
}

}  // namespace storpool::cli
