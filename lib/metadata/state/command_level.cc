#include "lib/metadata/state/command_level.h"

#include <algorithm>
#include <string_view>

#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/cluster/enrollment.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

constexpr int kLastOfLevel1 = Command::kSetRelocator;  // free numbers below it are reserved
constexpr uint32_t kVersionsLevel = 2;
constexpr uint32_t kAccessLevel = 2;
constexpr uint32_t kMaintenanceLevel = 3;

uint32_t LevelOfKind(const Command& command) {
  switch (command.what_case()) {
    case Command::WHAT_NOT_SET:  // to protobuf, what it does not know is not there
      return model::kClusterLevelMax + 1;
    case Command::kRaiseClusterLevel:
      return command.raise_cluster_level().to();
    case Command::kSetDuplicates:
    case Command::kChangeHost:
    case Command::kStopDaemons:
    case Command::kEnrollHost:
    case Command::kAdvancePolicy:
      return model::kHostsLevel;
    case Command::kEndLease:
      return model::kLeasedIdsLevel;
    case Command::kAdvanceMove:
      return model::kLiveMovesLevel;
    case Command::kAdmitWriter:
      return model::kDirectReadsLevel;
    case Command::kChangeProject:
      return model::kProjectsLevel;
    case Command::kChangeRestriction:
      return model::kRestrictedHostsLevel;
    case Command::kBeginMerge:
      return model::kMergesLevel;
    case Command::kAcceptRisk:
      return model::kAcceptedRisksLevel;
    case Command::kUpdateHistory:
      return model::kHistoriesLevel;
    case Command::kTakeCopy:
      return model::kWholeCopyLevel;
    case Command::kChangeSecurity:
      return model::kKeysLevel;
    case Command::kUndeleteVolume:
    case Command::kPurgeTrash:
    case Command::kConfirmTrash:
    case Command::kExpireTrash:
      return model::kTrashLevel;
    case Command::kBeginRestore:
    case Command::kRecordsFound:
    case Command::kAdoptForgotten:
    case Command::kConfirmRollback:
      return model::kRecoveryLevel;
    case Command::kLock:
    case Command::kCreateToken:
    case Command::kDeleteToken:
      return kAccessLevel;
    case Command::kChangeIscsi:
    case Command::kMoveAddresses:
    case Command::kKeepReservations:
      return model::kIscsiLevel;
    case Command::kUpdateSettings:
    case Command::kSetMaintenance:
    case Command::kCompleteMaintenance:
      return kMaintenanceLevel;
    case Command::kRecoverChains:
    case Command::kKeepAside:
    case Command::kDiscardKept:
      return model::kRecoveryLevel;
    default:  // a newer command without a line above can never be proposed
      return command.what_case() <= kLastOfLevel1 ? model::kClusterLevelMin
                                                  : model::kClusterLevelMax + 1;
  }
}

uint32_t LevelOf(const Tags& tags) {
  const auto has_slash = [](const Tag& tag) {
    return tag.name().find('/') != std::string::npos || tag.value().find('/') != std::string::npos;
  };
  return std::ranges::any_of(tags, has_slash) ? kSlashesInTagsLevel : model::kClusterLevelMin;
}

uint32_t LevelOf(const SnapshotCreateRequest& create) {
  uint32_t level = LevelOf(create.tags());
  for (const auto& one : create.volumes()) {
    level = std::max({level, LevelOf(one.tags()), one.project().empty() ? 0 : kProjectRulesLevel});
  }
  return level;
}

uint32_t LevelOf(const VolumeCreateRequest& create) {
  return std::max(LevelOf(create.tags()), create.project().empty() ? 0 : kProjectRulesLevel);
}

// Of fields that older programs would pass over.
uint32_t LevelOfFields(const Command& command) {
  uint32_t level = model::kClusterLevelMin;
  const auto needs = [&level](uint32_t its_level, bool is_used) {
    if (is_used) level = std::max(level, its_level);
  };
  const auto has_device = [](const DiskHere& disk) { return disk.has_device(); };
  const TemplateUpdateRequest& template_update = command.update_template().update();
  const VolumeUpdateRequest& update = command.update_volume().update();
  const Attach& attach = command.attach();
  needs(model::kWholeCopyLevel, command.by_operator());
  needs(model::kRequestIdFieldLevel, command.has_request());
  needs(kVersionsLevel, !update.run_if_version_is().empty() ||
                            !command.delete_volume().remove().run_if_version_is().empty());
  needs(model::kCancelMoveLevel, update.cancel_move() || update.discard_writes() ||
                                     command.update_volume().now_seconds() != 0 ||
                                     command.retire_layers().durable() != 0);
  needs(model::kMergesLevel, command.fill_changed().merged_lineage() != 0);
  needs(model::kIscsiLevel, command.reassign().for_iscsi());
  needs(model::kContainersLevel, attach.exclusive());
  needs(kManyDrivesLevel,
        command.table_chains() != 0 ||
            std::ranges::any_of(command.node_joined().node().disks(), has_device));
  needs(kMaintenanceLevel,
        command.create_template().min_copies() != 0 || template_update.min_copies() != 0);
  needs(model::kSplitsLevel, command.create_template().chains() != 0 ||
                                 template_update.has_chains() ||
                                 !command.change_members().splits().empty());
  needs(model::kClientFencesLevel, !command.change_members().fence_down_chains().empty());
  needs(model::kKeysLevel, command.create_token().token().expires_seconds() != 0 ||
                               command.update_group().has_encrypted_only());
  needs(model::kProtectionLevel,
        command.change_security().has_disks() || !command.change_security().left_behind().empty());
  needs(model::kProjectsLevel, !command.project().empty() || update.has_is_public() ||
                                   !command.create_token().token().project().empty());
  needs(model::kMetadataBudgetsLevel,
        command.change_project().create().settings().has_metadata_budget_bytes() ||
            command.change_project().update().settings().has_metadata_budget_bytes() ||
            command.update_settings().has_shared_metadata_budget_bytes());
  needs(model::kWholeCopyLevel,
        command.change_project().restored().has_iscsi() || command.lines_found().copies_checked());
  needs(model::kRestrictedHostsLevel, command.client_joined().serial() != 0);
  needs(model::kRunnersLevel,
        command.node_joined().has_runner() || command.client_joined().has_runner());
  needs(kReplacementLevel,
        !command.enroll_host().replaces().empty() || command.enroll_host().force());
  needs(model::kHostAddressLevel, command.change_host().has_address());
  needs(model::kSitesLevel, command.change_host().has_site() || command.enroll_host().witness() ||
                                !command.enroll_host().site().empty());
  needs(model::kHostsLevel,
        command.node_joined().host_slot() != 0 || command.client_joined().host_slot() != 0 ||
            !command.node_joined().host().empty() || !command.client_joined().host().empty());
  needs(model::kDefragmentationLevel,
        command.update_settings().has_defragmentation_budget_percent());
  needs(model::kRebuildDeadlineLevel, command.update_settings().has_rebuild_deadline_seconds());
  needs(model::kTrashLevel, command.update_settings().has_trash_retention_seconds() ||
                                command.delete_volume().has_trash());
  needs(model::kLifetimesLevel, command.create_snapshots().lifetime_end_seconds() != 0 ||
                                    command.update_volume().lifetime_end_seconds() != 0 ||
                                    command.freeze_volume().lifetime_end_seconds() != 0 ||
                                    command.delete_expired().lifetime_clock_seconds() != 0);
  needs(model::kLeasedIdsLevel, command.client_joined().client().leased() || attach.lease() != 0 ||
                                    command.detach().lease() != 0);
  needs(model::kCausesLevel, std::ranges::any_of(command.change_members().disks_out(),
                                                 &ChangeMembers::DiskOut::has_cause));
  needs(model::kWriteLocksLevel, attach.write_lock() || attach.reported());
  return std::max({level, LevelOf(update.tags()), LevelOf(command.create_volume().create()),
                   LevelOf(command.create_snapshots().create())});
}

}  // namespace

uint32_t LevelOf(const Command& command) {
  return std::max(LevelOfKind(command), LevelOfFields(command));
}

}  // namespace storpool::metadata
