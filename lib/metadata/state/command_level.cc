#include "lib/metadata/state/command_level.h"

#include <algorithm>
#include <string_view>

#include "lib/metadata/state/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

constexpr int kLastOfLevel1 = Command::kSetRelocator;  // free numbers below it are reserved
constexpr uint32_t kRepeatsLevel = 2;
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
    case Command::kEndLease:
    case Command::kAdvanceMove:
    case Command::kChangeSecurity:
    case Command::kUndeleteVolume:
    case Command::kPurgeTrash:
    case Command::kConfirmTrash:
    case Command::kExpireTrash:
    case Command::kEnrollHost:
    case Command::kAdvancePolicy:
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
  for (const auto& one : create.volumes()) level = std::max(level, LevelOf(one.tags()));
  return level;
}

// Of fields that older programs would pass over.
uint32_t LevelOfFields(const Command& command) {
  uint32_t level = command.has_request() ? kRepeatsLevel : model::kClusterLevelMin;
  if (command.reassign().for_iscsi()) level = model::kIscsiLevel;
  if (command.attach().exclusive()) level = model::kContainersLevel;
  const auto has_device = [](const DiskHere& disk) { return disk.has_device(); };
  if (command.table_chains() != 0 ||
      std::ranges::any_of(command.node_joined().node().disks(), has_device)) {
    level = std::max(level, kManyDrivesLevel);
  }
  if (command.create_template().min_copies() != 0 ||
      command.update_template().update().min_copies() != 0) {
    level = std::max(level, kMaintenanceLevel);
  }
  if (command.create_template().chains() != 0 || command.update_template().update().has_chains() ||
      !command.change_members().splits().empty()) {
    level = model::kRecoveryLevel;
  }
  if (!command.change_members().fence_down_chains().empty() ||
      command.create_token().token().expires_seconds() != 0 ||
      command.update_group().has_encrypted_only()) {
    level = model::kRecoveryLevel;
  }
  if (command.node_joined().host_slot() != 0 || command.client_joined().host_slot() != 0 ||
      !command.node_joined().host().empty() || !command.client_joined().host().empty() ||
      command.update_settings().has_rebuild_deadline_seconds() ||
      command.update_settings().has_trash_retention_seconds() ||
      command.delete_volume().has_trash() ||
      command.create_snapshots().lifetime_end_seconds() != 0 ||
      command.update_volume().lifetime_end_seconds() != 0 ||
      command.freeze_volume().lifetime_end_seconds() != 0 ||
      command.delete_expired().lifetime_clock_seconds() != 0) {
    level = std::max(level, model::kRecoveryLevel);
  }
  if (command.client_joined().client().leased() || command.attach().write_lock() ||
      command.attach().reported() || command.attach().lease() != 0 ||
      command.detach().lease() != 0) {
    level = std::max(level, model::kRecoveryLevel);
  }
  const VolumeUpdateRequest& update = command.update_volume().update();
  if (!update.run_if_version_is().empty() ||
      !command.delete_volume().remove().run_if_version_is().empty()) {
    level = std::max(level, kVersionsLevel);
  }
  return std::max({level, LevelOf(update.tags()), LevelOf(command.create_volume().create().tags()),
                   LevelOf(command.create_snapshots().create())});
}

}  // namespace

uint32_t LevelOf(const Command& command) {
  return std::max(LevelOfKind(command), LevelOfFields(command));
}

}  // namespace storpool::metadata
