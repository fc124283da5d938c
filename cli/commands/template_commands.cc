// template ...
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/json/placement.h"
#include "lib/model/cluster_level.h"

namespace storpool::cli {
namespace {

using Align = Table::Align;

Cell SizeOrNone(uint64_t size_bytes) { return size_bytes == 0 ? Cell("-") : SizeCell(size_bytes); }

absl::StatusOr<TemplateListAnswer> Templates(Session& session, const std::string& name) {
  TemplateListRequest request;
  request.set_name(name);
  return session.admin.Call(request);
}

absl::StatusOr<Output> ListTemplates(Session& session, const Arguments&) {
  const absl::StatusOr<TemplateListAnswer> answer = Templates(session, "");
  if (!answer.ok()) return answer.status();
  Table table({{"template"},
               {"size", Align::kRight},
               {"rdnd.", Align::kRight},
               {.title = "placeHead", .spare = 2},
               {.title = "placeAll", .spare = 1},
               {.title = "placeTail", .spare = 2},
               {.title = "iops", .align = Align::kRight, .spare = 5},
               {.title = "bw", .align = Align::kRight, .spare = 6},
               {.title = "parent", .spare = 4},
               {.title = "volumes", .align = Align::kRight, .spare = 3},
               {"avail.", Align::kRight},
               {.title = "minCopies", .align = Align::kRight, .spare = 7},
               {.title = "chains", .align = Align::kRight, .spare = 3}});
  json::Json data = json::Json::array();
  for (const TemplateInfo& info : answer->templates()) {
    data.push_back(json::JsonOf(info));
    const Template& t = info.template_();
    table.AddRow({t.name(), SizeOrNone(t.size_bytes()), absl::StrCat(t.replication()),
                  t.place_head(), t.place_all(), t.place_tail(), IopsCell(t.limits()),
                  BandwidthCell(t.limits()), info.parent_name(), absl::StrCat(info.volumes()),
                  SizeCell(info.free_bytes()),
                  t.min_copies() > 1 ? absl::StrCat(t.min_copies()) : "-",
                  info.chains() != 0 ? absl::StrCat(info.chains()) : "-"});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> ShowTemplates(Session& session, const Arguments& arguments) {
  const absl::StatusOr<TemplateListAnswer> answer = Templates(session, arguments.Text("NAME"));
  if (!answer.ok()) return answer.status();
  Table table(
      {{"template"},
       {.title = "place head", .spare = 7},
       {.title = "place all", .spare = 7},
       {.title = "place tail", .spare = 7},
       {"rdnd.", Align::kRight},
       {"volumes", Align::kRight},
       {.title = "snapshots/removing", .align = Align::kRight, .may_break = true, .spare = 4},
       {.title = "size", .align = Align::kRight, .spare = 3},
       {.title = "capacity", .align = Align::kRight, .spare = 1},
       {"avail.", Align::kRight},
       {.title = "stored", .align = Align::kRight, .spare = 2},
       {.title = "avail. head", .align = Align::kRight, .spare = 6},
       {.title = "avail. all", .align = Align::kRight, .spare = 6},
       {.title = "avail. tail", .align = Align::kRight, .spare = 6}});
  const bool knows_stored = std::ranges::any_of(answer->templates(), &TemplateInfo::stored_bytes) ||
                            CheckSeesCluster(session).ok();
  json::Json data = json::Json::array();
  for (const TemplateInfo& info : answer->templates()) {
    data.push_back(json::TemplateStatus(info));
    const Template& t = info.template_();
    table.AddRow({t.name(), t.place_head(), t.place_all(), t.place_tail(),
                  absl::StrCat(t.replication()), absl::StrCat(info.volumes()),
                  absl::StrCat(info.snapshots(), "/", info.snapshots_removing()),
                  SizeCell(info.volumes_size_bytes()), SizeCell(info.capacity_bytes()),
                  SizeCell(info.free_bytes()),
                  knows_stored ? SizeCell(info.stored_bytes()) : Cell("-"),
                  SizeCell(info.place_head().free_bytes()), SizeCell(info.place_all().free_bytes()),
                  SizeCell(info.place_tail().free_bytes())});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

// "-" is none.
std::string ParentOf(const Arguments& arguments) {
  const std::string parent = arguments.Text("parent");
  return parent == kNoLimit ? "" : parent;
}

// 0: automatic.
uint32_t ChainsOf(const Arguments& arguments) {
  return arguments.Text("chains") == "auto" ? 0 : arguments.Id("chains");
}

absl::StatusOr<Output> MakeTemplate(Session& session, const Arguments& arguments) {
  TemplateCreateRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_replication(arguments.Id("replication"));
  request.set_place_all(arguments.Text("placeAll"));
  request.set_place_head(arguments.Text("placeHead"));
  request.set_place_tail(arguments.Text("placeTail"));
  request.set_min_copies(arguments.Id("minCopies"));
  request.set_chains(ChainsOf(arguments));
  request.set_size_bytes(arguments.Number("size"));
  request.set_parent(ParentOf(arguments));
  if (const auto limits = GivenLimits(arguments)) {
    request.mutable_limits()->set_iops(limits->iops());
    request.mutable_limits()->set_bandwidth_bytes(limits->bandwidth_bytes());
    request.mutable_limits()->set_per_gib(limits->per_gib());
  }
  return ChangeOutput(session.admin.Call(request));
}

TemplateUpdateRequest TemplateChangeOf(const Arguments& arguments) {
  TemplateUpdateRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_rename(arguments.Text("rename"));
  if (arguments.Has("replication")) request.set_replication(arguments.Id("replication"));
  if (arguments.Has("placeAll")) request.set_place_all(arguments.Text("placeAll"));
  if (arguments.Has("placeHead")) request.set_place_head(arguments.Text("placeHead"));
  if (arguments.Has("placeTail")) request.set_place_tail(arguments.Text("placeTail"));
  if (arguments.Has("minCopies")) request.set_min_copies(arguments.Id("minCopies"));
  if (arguments.Has("chains")) request.set_chains(ChainsOf(arguments));
  if (arguments.Has("size")) request.set_size_bytes(arguments.Number("size"));
  if (const auto limits = GivenLimits(arguments)) *request.mutable_limits() = *limits;
  if (arguments.Has("parent")) request.set_parent(ParentOf(arguments));
  request.set_propagate(arguments.Has("propagate"));
  return request;
}

absl::StatusOr<Output> ChangeTemplate(Session& session, const Arguments& arguments) {
  const TemplateUpdateRequest request = TemplateChangeOf(arguments);
  if (request.propagate() && arguments.Text("propagate") != "yes" &&
      !Confirmed(session, absl::StrCat("This changes all volumes and snapshots of template ",
                                       request.name(), ", and may move much data."))) {
    return Declined();
  }
  return ChangeOutput(session.admin.Call(request));
}

// Without create or update: whichever it is.
absl::StatusOr<Output> MakeOrChangeTemplate(Session& session, const Arguments& arguments) {
  const absl::StatusOr<TemplateListAnswer> all = Templates(session, "");
  if (!all.ok()) return all.status();
  const std::string name = arguments.Text("NAME");
  for (const TemplateInfo& info : all->templates()) {
    if (info.template_().name() == name) return ChangeTemplate(session, arguments);
  }
  // With propagate too: a new one has nothing to propagate to.
  if (!arguments.Has("replication") || arguments.Has("rename")) {
    return About({kinds::kTemplate, name},
                 absl::NotFoundError(absl::StrCat(
                     "there is no template ", name, "; template ", name,
                     " create replication N ... creates one, template list shows all")));
  }
  return MakeTemplate(session, arguments);
}

absl::StatusOr<Output> RemoveTemplate(Session& session, const Arguments& arguments) {
  TemplateDeleteRequest request;
  request.set_name(arguments.Text("NAME"));
  return ChangeOutput(session.admin.Call(request));
}

std::vector<Parameter> TemplateParameters(const PlacementHelp& help, bool create) {
  std::vector<Parameter> placement = PlacementParameters(help);
  placement[0].required = create;
  return Joined({placement,
                 {{.word = "minCopies",
                   .value = "N",
                   .kind = Kind::kNumber,
                   .help = "Writes block while fewer mirrors are available; default: 1. Applies "
                           "immediately to all the template's volumes.",
                   .min = 1,
                   .max = kReplicationMax},
                  {.word = "chains",
                   .value = "N",
                   .kind = Kind::kNumber,
                   .help = "A fixed size of its chain table, a power of two from 64 to 32768, or "
                           "auto (the default): it grows with the disks. A table is split online, "
                           "and never shrinks.",
                   .min = kChainsPerTableFirst,
                   .max = kChainsPerTableMax,
                   .choices = {"auto"}},
                  {.word = "size",
                   .value = "SIZE",
                   .kind = Kind::kSize,
                   .help = "Default size of new volumes, such as 10G; 0: none.",
                   .choices = {kNoLimit}},
                  {.word = "parent",
                   .value = "SNAPSHOT",
                   .help = create ? "New volumes are clones of it."
                                  : "New volumes are clones of it; - for none."}},
                 LimitParameters()});
}

std::vector<Parameter> OnlyTemplateChange() {
  return {
      {.word = "rename", .value = "NEW", .help = "The new name."},
      {.word = "propagate",
       .value = "[yes]",
       .kind = Kind::kFlag,
       .help =
           "Also apply the change to existing volumes and snapshots; yes skips the confirmation.",
       .choices = {"yes"}}};
}

}  // namespace

std::vector<Command> TemplateCommands() {
  return {
      {.pattern = "template list",
       .summary = "List the templates: replication, placement and limits",
       .run = ListTemplates},
      {.pattern = "template status",
       .summary = "Show used and free space for each template",
       .details = "avail.: how much more its volumes can store until the first disk is full; "
                  "templates that share disks share this space. avail. head, all, tail: free space "
                  "on the disks of those groups.",
       .run = ShowTemplates},
      {.pattern = "template NAME create",
       .summary = "Create a template: how many mirrors, and on which disks",
       .parameters = TemplateParameters(kOfNewTemplate, true),
       .example = "template hybrid create replication 3 placeAll hdd placeTail ssd",
       .run = MakeTemplate},
      {.pattern = "template NAME update",
       .summary = "Change a template",
       .parameters = Joined({TemplateParameters(kOfTemplate, false), OnlyTemplateChange()}),
       .wants_parameter = true,
       .details = "Omitted parameters are unchanged. The change applies to new volumes, and with "
                  "propagate also to existing ones: limits apply immediately and data moves in the "
                  "background. Follow progress with relocator status --watch.",
       .example = "template hybrid update iops 1000 propagate yes",
       .run = ChangeTemplate},
      {.pattern = "template NAME",
       .summary = "Update a template, or create it if it does not exist",
       .parameters = Joined({TemplateParameters(kOfEither, false), OnlyTemplateChange()}),
       .wants_parameter = true,
       .details = "StorPool's short form, with the defaults of create or update; propagate has no "
                  "effect on a new template. Prefer the explicit commands.",
       .example = "template hybrid replication 3 placeAll hdd placeTail ssd",
       .run = MakeOrChangeTemplate},
      {.pattern = "template NAME delete NAME",
       .summary = "Delete a template but keep its volumes; repeat its name to confirm",
       .run = RemoveTemplate},
  };
}

}  // namespace storpool::cli
