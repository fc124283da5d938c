// project ...: tenants and their quotas.
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/limits.h"
#include "lib/base/size.h"
#include "lib/json/projects.h"

namespace storpool::cli {
namespace {

Cell QuotaCell(uint64_t size_bytes) { return size_bytes == 0 ? Cell("-") : SizeCell(size_bytes); }
Cell CountOrNone(uint64_t count) { return count == 0 ? "-" : absl::StrCat(count); }

Cell MaxBandwidthCell(const Project& project) {
  Limits limits;
  limits.set_bandwidth_bytes(project.max_bandwidth_bytes());
  return BandwidthCell(limits);
}

absl::StatusOr<Output> ListProjects(Session& session, const Arguments&) {
  SP_ASSIGN_OR_RETURN(const ProjectListAnswer answer, session.admin.Call(ProjectListRequest()));
  constexpr Table::Align kRight = Table::Align::kRight;
  Table table({{"project"},
               {.title = "prefix", .spare = 2},
               {"volumes", kRight},
               {"quota", kRight},
               {"snapshots", kRight},
               {"snapshot quota", kRight},
               {"objects", kRight},
               {"object quota", kRight},
               {.title = "hosts", .align = kRight, .spare = 1},
               {.title = "metadata", .align = kRight, .spare = 3},
               {.title = "metadata budget", .align = kRight, .spare = 4}});
  for (const ProjectInfo& info : answer.projects()) {
    const ProjectAmounts &used = info.used(), &quota = info.project().quota();
    table.AddRow({info.project().name(), info.project().prefix(), SizeCell(used.volume_bytes()),
                  QuotaCell(quota.volume_bytes()), SizeCell(used.snapshot_bytes()),
                  QuotaCell(quota.snapshot_bytes()), absl::StrCat(used.objects()),
                  CountOrNone(quota.objects()), absl::StrCat(info.hosts_size()),
                  SizeCell(info.metadata().used_bytes()),
                  QuotaCell(info.metadata().budget_bytes())});
  }
  return Output{.data = json::JsonOf(answer), .generation = answer.generation(), .table = table};
}

absl::StatusOr<Output> ShowProject(Session& session, const Arguments& arguments) {
  ProjectListRequest request;
  request.set_name(arguments.Text("NAME"));
  SP_ASSIGN_OR_RETURN(const ProjectListAnswer answer, session.admin.Call(request));
  if (request.name().empty() || answer.projects().empty()) {
    return UsageError("specify a project of 'project list'");
  }
  const ProjectInfo& info = answer.projects(0);
  const Project& project = info.project();
  std::vector<std::pair<std::string, Cell>> lines(
      {{"project", project.name()},
       {"prefix", project.prefix()},
       {"volumes", SizeCell(info.used().volume_bytes())},
       {"deleted volumes", SizeCell(info.deleted().volume_bytes())},
       {"being restored", SizeCell(info.of_backups().volume_bytes())},
       {"quota", QuotaCell(project.quota().volume_bytes())},
       {"snapshots", SizeCell(info.used().snapshot_bytes())},
       {"deleted snapshots", SizeCell(info.deleted().snapshot_bytes())},
       {"scheduled snapshots", SizeCell(info.of_backups().snapshot_bytes())},
       {"snapshotQuota", QuotaCell(project.quota().snapshot_bytes())},
       {"objects", absl::StrCat(info.used().objects())},
       {"objectQuota", CountOrNone(project.quota().objects())},
       {"metadata", SizeCell(info.metadata().used_bytes())},
       {"scheduled metadata", SizeCell(info.metadata().scheduled_bytes())},
       {"metadataBudget", QuotaCell(info.metadata().budget_bytes())},
       {"maxIops", CountOrNone(project.max_iops())},
       {"maxBw", MaxBandwidthCell(project)},
       {"templates", project.template_ids().empty() ? "all" : absl::StrJoin(info.templates(), " ")},
       {"hosts", absl::StrJoin(info.hosts(), " ")},
       {"initiators", absl::StrJoin(info.initiators(), " ")}});
  if (info.has_shared_metadata()) {
    lines.emplace_back("shared metadata", SizeCell(info.shared_metadata().used_bytes()));
    lines.emplace_back("sharedMetadataBudget", QuotaCell(info.shared_metadata().budget_bytes()));
  }
  // Only admins are told.
  if (!info.tokens().empty()) lines.emplace_back("tokens", absl::StrJoin(info.tokens(), " "));
  return Output{.data = json::JsonOf(info),
                .generation = answer.generation(),
                .table = Table::Properties(std::move(lines))};
}

// In a request 0 means the default, and whoever types it wants no metadata at all.
absl::StatusOr<uint64_t> BudgetArgument(const Arguments& arguments, const char* word) {
  if (arguments.Number(word) != 0 || arguments.Text(word) == kNoLimit)
    return arguments.Number(word);
  return UsageError("a metadata budget must be above 0; - stands for the default");
}

// 0 would mean no limit, and whoever types it wants the opposite.
absl::StatusOr<ProjectSettings> ProjectSettingsOf(const Arguments& arguments) {
  for (const char* word : {"quota", "snapshotQuota", "objectQuota", "maxIops", "maxBw"}) {
    if (!arguments.Has(word) || arguments.Number(word) != 0 || arguments.Text(word) == kNoLimit)
      continue;
    return UsageError(absl::StrCat(word, " must be above 0; - stands for no limit"));
  }
  ProjectSettings settings;
  if (arguments.Has("quota")) settings.set_volume_bytes(arguments.Number("quota"));
  if (arguments.Has("snapshotQuota"))
    settings.set_snapshot_bytes(arguments.Number("snapshotQuota"));
  if (arguments.Has("objectQuota")) settings.set_objects(arguments.Number("objectQuota"));
  if (arguments.Has("metadataBudget")) {
    SP_ASSIGN_OR_RETURN(const uint64_t budget, BudgetArgument(arguments, "metadataBudget"));
    settings.set_metadata_budget_bytes(budget);
  }
  if (arguments.Has("maxIops")) settings.set_max_iops(arguments.Number("maxIops"));
  if (arguments.Has("maxBw")) settings.set_max_bandwidth_bytes(arguments.Number("maxBw"));
  for (const Arguments::Value& value : arguments.All("template")) {
    value.text == kNoLimit ? settings.set_all_templates(true) : settings.add_templates(value.text);
  }
  return settings;
}

absl::StatusOr<Output> MakeProject(Session& session, const Arguments& arguments) {
  ProjectCreateRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_prefix(arguments.Text("prefix"));
  request.set_adopt(arguments.Has("adopt"));
  SP_ASSIGN_OR_RETURN(*request.mutable_settings(), ProjectSettingsOf(arguments));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> UpdateProject(Session& session, const Arguments& arguments) {
  ProjectUpdateRequest request;
  request.set_name(arguments.Text("NAME"));
  SP_ASSIGN_OR_RETURN(*request.mutable_settings(), ProjectSettingsOf(arguments));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> DeleteProject(Session& session, const Arguments& arguments) {
  ProjectDeleteRequest request;
  request.set_name(arguments.Text("NAME"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> SetSharedMetadataBudget(Session& session, const Arguments& arguments) {
  SP_ASSIGN_OR_RETURN(const uint64_t budget, BudgetArgument(arguments, "SIZE"));
  SettingsUpdateRequest request;
  request.mutable_settings()->set_shared_metadata_budget_bytes(budget);
  return ChangeOutput(session.admin.Call(request));
}

template <bool kRemoves>
absl::StatusOr<Output> AssignToProject(Session& session, const Arguments& arguments) {
  ProjectAssignRequest request;
  request.set_project(arguments.Text("NAME"));
  request.set_remove(kRemoves);
  const std::string kind = arguments.Text("KIND"), name = arguments.Text("OBJECT");
  if (kind == "volume") request.set_volume(name);
  if (kind == "snapshot") request.set_snapshot(name);
  if (kind == "host") request.set_host(name);
  if (kind == "initiator") request.set_initiator(name);
  return ChangeOutput(session.admin.Call(request));
}

std::vector<Parameter> ProjectParameters() {
  const auto limit = [](const char* word, const char* value, Kind kind, const char* help) {
    return Parameter{
        .word = word, .value = value, .kind = kind, .help = help, .choices = {kNoLimit}};
  };
  Parameter iops = limit("maxIops", "N", Kind::kNumber,
                         "The most operations per second of each volume; - for no limit.");
  iops.max = kIopsMax;
  return {limit("quota", "SIZE", Kind::kSize, "The total size of its volumes; - for no limit."),
          limit("snapshotQuota", "SIZE", Kind::kSize,
                "The total size of its snapshots; - for no limit."),
          limit("objectQuota", "N", Kind::kNumber,
                "The number of its volumes and snapshots; - for no limit."),
          limit("metadataBudget", "SIZE", Kind::kSize,
                "The metadata of its volumes, snapshots, tags and attachments; - for the default, "
                "which follows the sizes of the disks. Needs feature level 6."),
          iops,
          limit("maxBw", "MB", Kind::kBandwidth,
                "The most throughput of each volume, in MB per second or with a unit; - for no "
                "limit."),
          {.word = "template",
           .value = "TEMPLATE",
           .help = "The templates that its tokens may use, the default first; - for all.",
           .repeated = true}};
}

decltype(Command::terms) TermsOfProject() {
  return {{"deleted volumes", "The part of volumes that is in the trash, or being erased."},
          {"deleted snapshots", "The part of snapshots that is deleted, but not yet gone."},
          {"being restored", "The part of volumes that restores from backups work on."},
          {"scheduled snapshots",
           "The part of snapshots that backup schedules took, or that restores work on. Only "
           "an admin can delete them."},
          {"scheduled metadata",
           "The part of metadata that the scheduled snapshots of its volumes take."},
          {"metadata", "What its volumes, snapshots, tags and attachments take in metadata."},
          {"shared metadata", "The metadata of all projects together."}};
}

std::vector<Parameter> AssignedValues() {
  return {{.word = "KIND",
           .value = "KIND",
           .kind = Kind::kChoice,
           .help = "volume (with its snapshots), snapshot, host or initiator.",
           .choices = {"volume", "snapshot", "host", "initiator"}},
          {.word = "OBJECT", .value = "OBJECT", .help = "Its name."}};
}

}  // namespace

std::vector<Command> ProjectCommands() {
  return {
      {.pattern = "project list",
       .summary = "List the projects with their use and quotas",
       .details = "Quotas count provisioned sizes, without replication. The trash counts, and so "
                  "does a deleted snapshot until it is gone.",
       .run = ListProjects},
      {.pattern = "project NAME info",
       .summary = "Show one project with its limits, hosts and tokens",
       .terms = TermsOfProject(),
       .run = ShowProject},
      {.pattern = "project NAME create",
       .summary = "Create a project: a tenant whose tokens see only its own objects",
       .parameters = Joined(
           {{{.word = "prefix",
              .value = "PREFIX",
              .help = "The names of its volumes and snapshots begin with it; default: NAME-."},
             {.word = "adopt",
              .kind = Kind::kFlag,
              .help = "Existing volumes and snapshots with that prefix join the project."}},
            ProjectParameters()}),
       .details = "Needs feature level 5. Without parameters it has only the default metadata "
                  "budget. See help projects.",
       .example = "project acme create quota 10T template default",
       .run = MakeProject},
      {.pattern = "project NAME update",
       .summary = "Change a project's quotas, QoS maxima or templates",
       .parameters = ProjectParameters(),
       .wants_parameter = true,
       .details = "A quota below the use only prevents growth. QoS maxima apply at once.",
       .example = "project acme update quota 20T maxIops 5000",
       .run = UpdateProject},
      {.pattern = "project NAME add KIND OBJECT",
       .summary = "Give a volume, snapshot, host or iSCSI initiator to a project",
       .values = AssignedValues(),
       .details = "It keeps its name. A project's tokens attach and export only to its own hosts "
                  "and initiators.",
       .example = "project acme add host worker1",
       .run = AssignToProject<false>},
      {.pattern = "project NAME remove KIND OBJECT",
       .summary = "Take a volume, snapshot, host or iSCSI initiator out of a project",
       .values = AssignedValues(),
       .details = "Nothing is deleted. A volume or snapshot whose name has the project's prefix "
                  "must be renamed first.",
       .run = AssignToProject<true>},
      {.pattern = "project NAME delete NAME",
       .summary = "Delete a project that has nothing left; repeat its name to confirm",
       .details = "Otherwise it lists what is left, each with the command that removes it.",
       .run = DeleteProject},
      {.pattern = "mgmtConfig sharedMetadataBudget SIZE",
       .summary = "Set the metadata budget of all projects together",
       .values = {{.word = "SIZE",
                   .value = "SIZE",
                   .kind = Kind::kSize,
                   .help = "Such as 500M; - for the default, which follows the sizes of the disks.",
                   .choices = {kNoLimit}}},
       .details = "Above the default, projects can outgrow the metadata copy on the disks, and a "
                  "restore then loses recent changes. Needs feature level 6.",
       .example = "mgmtConfig sharedMetadataBudget 500M",
       .run = SetSharedMetadataBudget},
  };
}

}  // namespace storpool::cli
