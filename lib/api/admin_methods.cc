#include "lib/api/admin_methods.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"

namespace storpool::api {
namespace {

using enum AdminMethod::Access;
using enum AdminMethod::Effect;
using enum AdminMethod::Resend;
using enum AdminMethod::Log;

constexpr AdminMethod kAdminMethods[] = {
    {"Status", kRead, kQuery, kAlways},
    {"AlarmClear", kOperate, kDirect, kAlways, kUnused},
    {"AlarmAcknowledge", kOperate, kDirect, kAlways, kUnused},
    {"ServiceList", kRead, kQuery, kAlways},
    {"ServiceForget", kAdmin, kLogged, kWithId},
    {"TaskList", kRead, kQuery, kAlways},
    {"Changes", kRead, kQuery, kAlways},

    {"TrafficList", kRead, kQuery, kAlways},
    {"GovernorStatus", kRead, kQuery, kAlways},
    {"SettingsList", kRead, kQuery, kAlways},
    {"SettingsUpdate", kAdmin, kLogged, kAlways, kSpace},
    {"MaintenanceStatus", kRead, kQuery, kAlways},
    {"MaintenanceList", kRead, kQuery, kAlways},
    {"MaintenanceSet", kAdmin, kLogged, kWithId},
    {"MaintenanceComplete", kAdmin, kLogged, kWithId},
    {"RecoverStatus", kRead, kQuery, kAlways},
    {"Recover", kAdmin, kDirect, kAlways},
    {"RecoverDiscard", kAdmin, kLogged, kWithId},

    {"HostList", kRead, kQuery, kAlways},
    {"HostUpdate", kAdmin, kLogged, kAlways, kSpace},
    {"HostRemove", kAdmin, kLogged, kAlways},
    {"HostForget", kAdmin, kLogged, kWithId},
    {"HostRevoke", kAdmin, kFollowed, kWithId},
    {"ClusterShutdown", kAdmin, kDirect, kNever},

    {"DiskList", kRead, kQuery, kAlways},
    {"DiskForget", kAdmin, kLogged, kWithId},
    {"DiskEject", kAdmin, kLogged, kAlways},
    {"DiskScrub", kAdmin, kDirect, kAlways},
    {"DiskAdd", kAdmin, kDirect, kAlways},
    {"DiskRemove", kAdmin, kDirect, kAlways},
    {"DiskLocate", kAdmin, kDirect, kAlways},
    {"DiskUpdate", kAdmin, kLogged, kAlways, kSpace},

    {"PlacementGroupList", kRead, kQuery, kAlways},
    {"PlacementGroupUpdate", kAdmin, kLogged, kWithId, kSpace},
    {"PlacementGroupDelete", kAdmin, kLogged, kWithId},

    {"TemplateList", kRead, kQuery, kAlways},
    {"TemplateCreate", kAdmin, kLogged, kWithId, kSpace},
    {"TemplateUpdate", kAdmin, kLogged, kWithId, kSpace},
    {"TemplateDelete", kAdmin, kLogged, kWithId},

    {"ProjectList", kRead, kQuery, kAlways},
    {"ProjectCreate", kAdmin, kLogged, kWithId, kSpace},
    {"ProjectUpdate", kAdmin, kLogged, kAlways, kSpace},
    {"ProjectDelete", kAdmin, kLogged, kWithId},
    {"ProjectAssign", kAdmin, kLogged, kAlways, kSpace},

    {"VolumeList", kRead, kQuery, kAlways},
    {"SnapshotList", kRead, kQuery, kAlways},
    {"VolumeCreate", kOperate, kFollowed, kWithId, kSpace},
    {"VolumeInfo", kRead, kQuery, kAlways},
    {"VolumeDescribe", kRead, kQuery, kAlways},
    {"VolumeUpdate", kOperate, kFollowed, kWithId, kSpace},
    {"VolumeDelete", kOperate, kFollowed, kWithId},
    {"VolumeStatus", kRead, kQuery, kAlways},
    {"VolumeFreeze", kOperate, kLogged, kWithId},
    {"VolumeRevert", kOperate, kLogged, kWithId},
    {"VolumeRebase", kOperate, kLogged, kWithId},
    {"SnapshotCreate", kOperate, kFollowed, kWithId, kSpace},
    {"SnapshotChanges", kRead, kQuery, kAlways},
    {"SpaceList", kRead, kQuery, kAlways},
    {"VolumeUndelete", kOperate, kLogged, kWithId},
    {"TrashList", kRead, kQuery, kAlways},
    {"TrashPurge", kOperate, kLogged, kWithId},
    {"TrashConfirm", kAdmin, kLogged, kAlways},

    {"Attach", kOperate, kFollowed, kAlways},
    {"Detach", kOperate, kFollowed, kAlways},
    {"AttachReconnect", kOperate, kDirect, kAlways},
    {"AttachList", kRead, kQuery, kAlways},
    {"Reassign", kOperate, kFollowed, kAlways},
    {"ClientStatus", kRead, kQuery, kAlways},

    {"RelocatorStatus", kRead, kQuery, kAlways},
    {"RelocatorSet", kAdmin, kLogged, kAlways},
    {"RelocatorDisks", kRead, kQuery, kAlways},

    {"KeyValueBuckets", kRead, kQuery, kAlways},
    {"KeyValueRead", kRead, kQuery, kAlways},
    {"KeyValueChange", kOperate, kFollowed, kWithId, kSpace},

    {"IscsiList", kRead, kQuery, kAlways},
    {"IscsiChange", kOperate, kFollowed, kWithId, kSpace},

    {"AccessStatus", kRead, kQuery, kAlways},
    {"AccessLock", kCredentials, kLogged, kAlways},
    {"TokenList", kCredentials, kQuery, kAlways},
    {"TokenCreate", kCredentials, kFollowed, kWithId, kSpace},
    {"TokenDelete", kCredentials, kLogged, kWithId},
    {"SecurityStatus", kRead, kQuery, kAlways},
    {"SecretRotate", kCredentials, kLogged, kAlways},
    {"AccessEncrypt", kAdmin, kLogged, kAlways},
    {"DiskProtect", kAdmin, kLogged, kAlways},
    {"AuditList", kAdmin, kQuery, kAlways},

    {"JoinTokenCreate", kCredentials, kDirect, kAlways, kSpace},
    {"JoinTokenRedeem", kJoinToken, kDirect, kAlways},
    {"RestrictedJoin", kJoinToken, kFollowed, kAlways},
    {"HostEnroll", kCredentials, kFollowed, kAlways},
    {"StandbyStatus", kAdmin, kQuery, kAlways},

    {"ClusterLevel", kRead, kQuery, kAlways},
    {"ClusterLevelRaise", kAdmin, kLogged, kAlways},
    {"MetadataStatus", kRead, kQuery, kAlways},
    {"MetadataRemove", kAdmin, kDirect, kAlways, kUnused},
    {"MetadataAdd", kAdmin, kDirect, kAlways},
    {"MetadataJoin", kTicket, kDirect, kAlways},
    {"MetadataRescan", kAdmin, kLogged, kWithId},
    {"RollbackConfirm", kAdmin, kLogged, kAlways},
    {"ForgottenList", kRead, kQuery, kAlways},
    {"ForgottenAdopt", kAdmin, kLogged, kWithId},
    {"MetadataBackup", kAdmin, kQuery, kAlways},

    {"BackupStatus", kRead, kQuery, kAlways},
    {"BackupList", kRead, kQuery, kAlways},
    {"BackupLocationChange", kOperate, kComposed, kWithId},
    {"BackupScheduleChange", kOperate, kComposed, kWithId},
    {"BackupJobCreate", kOperate, kComposed, kWithId},
    {"BackupJobInfo", kRead, kQuery, kAlways},
    {"BackupJobChange", kOperate, kComposed, kWithId},
};

// clang-format off
constexpr std::string_view kOpenToProjects[] = {
    "Status", "ServiceList", "TaskList", "Changes", "DiskList", "PlacementGroupList",
    "TemplateList", "ProjectList", "AccessStatus", "ClusterLevel", "TrafficList",
    "VolumeList", "SnapshotList", "VolumeCreate", "VolumeInfo", "VolumeDescribe", "VolumeUpdate",
    "VolumeDelete", "VolumeStatus", "VolumeFreeze", "VolumeRevert", "VolumeRebase",
    "SnapshotCreate", "SnapshotChanges", "SpaceList", "VolumeUndelete", "TrashList", "TrashPurge",
    "Attach", "Detach", "AttachReconnect", "AttachList", "Reassign", "ClientStatus",
    "IscsiList", "IscsiChange",
};
// clang-format on

#define SP_ADMIN_METHOD(method, Request, Answer)                                             \
  static_assert(                                                                             \
      std::ranges::count(kAdminMethods, std::string_view(#method), &AdminMethod::name) == 1, \
      #method " needs one row in kAdminMethods");
#include "storpool/v1/admin_methods.inc"
#include "storpool/v1/backup_methods.inc"
#undef SP_ADMIN_METHOD

}  // namespace

bool AdminMethod::is_open_to_projects() const {
  return std::ranges::count(kOpenToProjects, name) > 0;
}

std::span<const AdminMethod> AllAdminMethods() { return kAdminMethods; }

AdminMethod MethodOf(const google::protobuf::Message& request) {
  std::string_view name = request.GetDescriptor()->name();
  name = name.substr(0, name.rfind("Request"));
  const AdminMethod* row = std::ranges::find(kAdminMethods, name, &AdminMethod::name);
  return row == std::end(kAdminMethods) ? AdminMethod{name} : *row;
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
