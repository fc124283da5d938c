#include "cli/commands/commands.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/cord.h"
#include "cli/commands/backup_commands.h"
#include "lib/api/whole_cluster.h"
#include "lib/json/changes.h"

namespace storpool::cli {
namespace {

constexpr char kUsagePayload[] = "storpoolctl.usage";
constexpr char kDeclinedPayload[] = "storpoolctl.declined";

constexpr std::vector<Command> (*kGroupsWithPreviews[])() = {
    ClusterCommands,        HostCommands,     MaintenanceCommands,  RecoverCommands,
    PlacementGroupCommands, TemplateCommands, VolumeChangeCommands, TrashCommands,
    SnapshotCommands,       AttachCommands,   RelocatorCommands,    LossCommands,
    TokenCommands,          ProjectCommands,  IscsiPortalCommands,  IscsiInitiatorCommands,
    IscsiTargetCommands};

}  // namespace

std::vector<Command> WithPreviews(std::vector<Command> commands) {
  for (Command& command : commands) command.may_preview = true;
  return commands;
}

std::vector<Command> AllCommands() {
  std::vector<Command> all;
  for (auto commands : {ClusterCommands,        HealthCommands,         TopCommands,
                        BenchCommands,          SetupCommands,          JoinTokenCommands,
                        HostCommands,           MaintenanceCommands,    RecoverCommands,
                        MachineCommands,        MetadataCommands,       MetadataSharingCommands,
                        MetadataStatusCommands, RollbackCommands,       DiskListCommands,
                        DiskCommands,           DiskKeyCommands,        DriveCommands,
                        ScrubCommands,          PlacementGroupCommands, TemplateCommands,
                        VolumeCommands,         VolumeStatusCommands,   SpaceCommands,
                        VolumeChangeCommands,   TrashCommands,          SnapshotCommands,
                        ImageCommands,          AttachCommands,         RelocatorCommands,
                        LossCommands,           AccessCommands,         TokenCommands,
                        ProjectCommands,        SecretCommands,         AuditCommands,
                        IscsiListCommands,      IscsiPortalCommands,    IscsiInitiatorCommands,
                        IscsiTargetCommands,    ReportCommands}) {
    std::vector<Command> some = commands();
    if (std::ranges::contains(kGroupsWithPreviews, commands)) some = WithPreviews(std::move(some));
    all.insert(all.end(), std::make_move_iterator(some.begin()),
               std::make_move_iterator(some.end()));
  }
  std::ranges::move(BackupCommands(), std::back_inserter(all));
  return all;
}

Output ChangeOutput(const ChangeAnswer& answer) {
  return {.data = json::JsonOfChange(answer.generation(), answer.info()),
          .generation = answer.generation(),
          .text = answer.info().empty() ? "OK\n" : "OK\n" + answer.info() + "\n"};
}

absl::StatusOr<Output> ChangeOutput(const absl::StatusOr<ChangeAnswer>& answer) {
  if (!answer.ok()) return answer.status();
  return ChangeOutput(*answer);
}

Output LocalOutput(json::Json data, std::string text) {
  return {.data = std::move(data), .text = std::move(text)};
}

bool Confirmed(Session& session, const std::string& question) {
  World& world = session.world;
  if (session.admin.previews()) return true;
  if (session.options.batch || !world.in_is_terminal || !world.err_is_terminal) return true;
  world.err << question << " Go on? (yes/no) " << std::flush;
  std::string answer;
  std::getline(world.in, answer);
  return answer == "yes" || answer == "y";
}

absl::Status Declined() {
  absl::Status status = absl::CancelledError("nothing was changed");
  status.SetPayload(kDeclinedPayload, absl::Cord());
  return status;
}

bool IsDeclined(const absl::Status& status) {
  return status.GetPayload(kDeclinedPayload).has_value();
}

absl::Status CheckSeesCluster(Session& session) {
  return api::CheckSeesCluster(
      session.admin.Call(AccessStatusRequest()).value_or(AccessStatusAnswer()));
}

absl::StatusOr<DiskListAnswer> DisksInDetail(Session& session) {
  absl::StatusOr<DiskListAnswer> answer = session.admin.Call(DiskListRequest());
  if (!answer.ok() || std::ranges::any_of(answer->disks(), &DiskInfo::has_device)) return answer;
  if (absl::Status sees = CheckSeesCluster(session); !sees.ok()) return sees;
  return answer;
}

absl::Status UsageError(const std::string& text) {
  absl::Status status = absl::InvalidArgumentError(text);
  status.SetPayload(kUsagePayload, absl::Cord());
  return status;
}

bool IsUsageError(const absl::Status& status) {
  return status.GetPayload(kUsagePayload).has_value();
}

}  // namespace storpool::cli
