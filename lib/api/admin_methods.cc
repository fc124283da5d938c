#include "lib/api/admin_methods.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"

namespace storpool::api {
namespace {

using enum AdminMethod::Access;
using enum AdminMethod::Scope;
using enum AdminMethod::Effect;
using enum AdminMethod::Resend;
using enum AdminMethod::Log;

constexpr AdminMethod kAdminMethods[] = {
    {"Status", kRead, kProject, kQuery, kAlways},
    {"AlarmClear", kOperate, kCluster, kDirect, kAlways, kUnused},
    {"AlarmAcknowledge", kOperate, kCluster, kDirect, kAlways, kUnused},
    {"ServiceList", kRead, kProject, kQuery, kAlways},
    {"ServiceForget", kAdmin, kCluster, kLogged, kWithId},
    {"TaskList", kRead, kProject, kQuery, kAlways},
    {"Changes", kRead, kProject, kQuery, kAlways},
    {"DaemonReport", kAdmin, kCluster, kQuery, kAlways},
    // The row of the change that they carry applies too (wrapped_changes.h).
    {"DryRun", kRead, kProject, kQuery, kAlways},
    {"BoundChange", kOperate, kProject, kFollowed, kWithId},

    {"TrafficList", kRead, kProject, kQuery, kAlways},
    {"GovernorStatus", kRead, kCluster, kQuery, kAlways},
    {"SettingsList", kRead, kCluster, kQuery, kAlways},
    {"SettingsUpdate", kAdmin, kCluster, kLogged, kAlways, kSpace},
    {"WhatIf", kRead, kCluster, kQuery, kAlways},
    {"RiskAccept", kAdmin, kCluster, kLogged, kWithId},
    {"MaintenanceStatus", kRead, kCluster, kQuery, kAlways},
    {"MaintenanceList", kRead, kCluster, kQuery, kAlways},
    {"MaintenanceSet", kAdmin, kCluster, kLogged, kWithId},
    {"MaintenanceComplete", kAdmin, kCluster, kLogged, kWithId},
    {"RecoverStatus", kRead, kCluster, kQuery, kAlways},
    {"Recover", kAdmin, kCluster, kDirect, kAlways},
    {"RecoverDiscard", kAdmin, kCluster, kLogged, kWithId},

    {"HostList", kRead, kCluster, kQuery, kAlways},
    {"HostUpdate", kAdmin, kCluster, kLogged, kAlways, kSpace},
    {"HostRemove", kAdmin, kCluster, kLogged, kAlways},
    {"HostForget", kAdmin, kCluster, kLogged, kWithId},
    {"HostRevoke", kAdmin, kCluster, kFollowed, kWithId},
    {"ClusterShutdown", kAdmin, kCluster, kDirect, kNever},

    {"DiskList", kRead, kProject, kQuery, kAlways},
    {"DiskForget", kAdmin, kCluster, kLogged, kWithId},
    {"DiskEject", kAdmin, kCluster, kLogged, kAlways},
    {"DiskScrub", kAdmin, kCluster, kDirect, kAlways},
    {"DiskAdd", kAdmin, kCluster, kDirect, kAlways},
    {"DiskRemove", kAdmin, kCluster, kDirect, kAlways},
    {"DiskLocate", kAdmin, kCluster, kDirect, kAlways},
    {"DiskUpdate", kAdmin, kCluster, kLogged, kAlways, kSpace},

    {"PlacementGroupList", kRead, kProject, kQuery, kAlways},
    {"PlacementGroupUpdate", kAdmin, kCluster, kLogged, kWithId, kSpace},
    {"PlacementGroupDelete", kAdmin, kCluster, kLogged, kWithId},

    {"TemplateList", kRead, kProject, kQuery, kAlways},
    {"TemplateCreate", kAdmin, kCluster, kLogged, kWithId, kSpace},
    {"TemplateUpdate", kAdmin, kCluster, kLogged, kWithId, kSpace},
    {"TemplateDelete", kAdmin, kCluster, kLogged, kWithId},

    {"ProjectList", kRead, kProject, kQuery, kAlways},
    {"ProjectCreate", kAdmin, kCluster, kLogged, kWithId, kSpace},
    {"ProjectUpdate", kAdmin, kCluster, kLogged, kAlways, kSpace},
    {"ProjectDelete", kAdmin, kCluster, kLogged, kWithId},
    {"ProjectAssign", kAdmin, kCluster, kLogged, kAlways, kSpace},

    {"VolumeList", kRead, kProject, kQuery, kAlways},
    {"SnapshotList", kRead, kProject, kQuery, kAlways},
    {"VolumeCreate", kOperate, kProject, kFollowed, kWithId, kSpace},
    {"VolumeInfo", kRead, kProject, kQuery, kAlways},
    {"VolumeDescribe", kRead, kProject, kQuery, kAlways},
    {"VolumeUpdate", kOperate, kProject, kFollowed, kWithId, kSpace},
    {"VolumeDelete", kOperate, kProject, kFollowed, kWithId},
    {"VolumeStatus", kRead, kProject, kQuery, kAlways},
    {"VolumeFreeze", kOperate, kProject, kLogged, kWithId},
    {"VolumeRevert", kOperate, kProject, kLogged, kWithId},
    {"VolumeRebase", kOperate, kProject, kLogged, kWithId},
    {"SnapshotCreate", kOperate, kProject, kFollowed, kWithId, kSpace},
    {"SnapshotChanges", kRead, kProject, kQuery, kAlways},
    {"SpaceList", kRead, kProject, kQuery, kAlways},
    {"VolumeUndelete", kOperate, kProject, kLogged, kWithId},
    {"TrashList", kRead, kProject, kQuery, kAlways},
    {"TrashPurge", kOperate, kProject, kLogged, kWithId},
    {"TrashConfirm", kAdmin, kCluster, kLogged, kAlways},

    {"Attach", kOperate, kProject, kFollowed, kAlways},
    {"Detach", kOperate, kProject, kFollowed, kAlways},
    {"AttachReconnect", kOperate, kProject, kDirect, kAlways},
    {"AttachList", kRead, kProject, kQuery, kAlways},
    {"Reassign", kOperate, kProject, kFollowed, kAlways},
    {"ClientStatus", kRead, kProject, kQuery, kAlways},

    {"RelocatorStatus", kRead, kCluster, kQuery, kAlways},
    {"RelocatorSet", kAdmin, kCluster, kLogged, kAlways},
    {"RelocatorDisks", kRead, kCluster, kQuery, kAlways},

    {"KeyValueBuckets", kRead, kCluster, kQuery, kAlways},
    {"KeyValueRead", kRead, kCluster, kQuery, kAlways},
    {"KeyValueChange", kOperate, kCluster, kFollowed, kWithId, kSpace},

    {"IscsiList", kRead, kProject, kQuery, kAlways},
    {"IscsiChange", kOperate, kProject, kFollowed, kWithId, kSpace},

    {"AccessStatus", kRead, kProject, kQuery, kAlways},
    {"AccessLock", kCredentials, kCluster, kLogged, kAlways},
    {"TokenList", kCredentials, kCluster, kQuery, kAlways},
    {"TokenCreate", kCredentials, kCluster, kFollowed, kWithId, kSpace},
    {"TokenDelete", kCredentials, kCluster, kLogged, kWithId},
    {"SecurityStatus", kRead, kCluster, kQuery, kAlways},
    {"SecretRotate", kCredentials, kCluster, kLogged, kAlways},
    {"AccessEncrypt", kAdmin, kCluster, kLogged, kAlways},
    {"DiskProtect", kAdmin, kCluster, kLogged, kAlways},
    {"AuditList", kAdmin, kCluster, kQuery, kAlways},

    {"JoinTokenCreate", kCredentials, kCluster, kDirect, kAlways, kSpace},
    {"JoinTokenRedeem", kJoinToken, kCluster, kDirect, kAlways},
    {"RestrictedJoin", kJoinToken, kCluster, kFollowed, kAlways},
    {"HostEnroll", kCredentials, kCluster, kFollowed, kAlways},
    {"StandbyStatus", kAdmin, kCluster, kQuery, kAlways},

    {"ClusterLevel", kRead, kProject, kQuery, kAlways},
    {"ClusterLevelRaise", kAdmin, kCluster, kLogged, kAlways},
    {"MetadataStatus", kRead, kCluster, kQuery, kAlways},
    {"MetadataRemove", kAdmin, kCluster, kDirect, kAlways, kUnused},
    {"MetadataAdd", kAdmin, kCluster, kDirect, kAlways},
    {"MetadataJoin", kTicket, kCluster, kDirect, kAlways},
    {"MetadataRescan", kAdmin, kCluster, kLogged, kWithId},
    {"RollbackConfirm", kAdmin, kCluster, kLogged, kAlways},
    {"ForgottenList", kRead, kCluster, kQuery, kAlways},
    {"ForgottenAdopt", kAdmin, kCluster, kLogged, kWithId},
    {"MetadataBackup", kAdmin, kCluster, kQuery, kAlways},

    {"BackupStatus", kRead, kCluster, kQuery, kAlways},
    {"BackupList", kRead, kCluster, kQuery, kAlways},
    {"BackupLocationChange", kOperate, kCluster, kComposed, kWithId},
    {"BackupScheduleChange", kOperate, kCluster, kComposed, kWithId},
    {"BackupJobCreate", kOperate, kCluster, kComposed, kWithId},
    {"BackupJobInfo", kRead, kCluster, kQuery, kAlways},
    {"BackupJobChange", kOperate, kCluster, kComposed, kWithId},
};

#define SP_ADMIN_METHOD(method, Request, Answer)                                             \
  static_assert(                                                                             \
      std::ranges::count(kAdminMethods, std::string_view(#method), &AdminMethod::name) == 1, \
      #method " needs one row in kAdminMethods");
#include "storpool/v1/admin_methods.inc"
#include "storpool/v1/backup_methods.inc"
#undef SP_ADMIN_METHOD

}  // namespace

std::span<const AdminMethod> AllAdminMethods() { return kAdminMethods; }

AdminMethod MethodOf(const google::protobuf::Message& request) {
  std::string_view name = request.GetDescriptor()->name();
  name = name.substr(0, name.rfind("Request"));
  const AdminMethod* row = std::ranges::find(kAdminMethods, name, &AdminMethod::name);
  return row == std::end(kAdminMethods) ? AdminMethod{name} : *row;
}

std::string* WarningOf(google::protobuf::Message& answer) {
  if (auto* change = dynamic_cast<ChangeAnswer*>(&answer)) return change->mutable_warning();
  auto* revoke = dynamic_cast<HostRevokeAnswer*>(&answer);
  return revoke == nullptr ? nullptr : revoke->mutable_warning();
}

std::string NameOfRole(AccessRole role) {
  const std::string& name = AccessRole_Name(role);
  return absl::AsciiStrToLower(name.substr(name.rfind('_') + 1));
}

void HideSecrets(IscsiChap& chap) {
  if (!chap.secret().empty()) chap.set_secret("*");
  if (!chap.target_secret().empty()) chap.set_target_secret("*");
}

}  // namespace storpool::api
