#include "lib/api/roles.h"

#include <algorithm>
#include <span>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "lib/api/admin_methods.h"
#include "lib/metadata/state/records.h"

namespace storpool::api {
namespace {

using metadata::Visitor;

constexpr std::string_view kToRead[] = {
    "AccessStatus",      "AttachList",         "Changes",
    "ClientStatus",      "ClusterLevel",       "DiskList",
    "IscsiList",         "KeyValueBuckets",    "KeyValueRead",
    "MetadataStatus",    "PlacementGroupList", "RelocatorDisks",
    "RelocatorStatus",   "ServiceList",        "SnapshotChanges",
    "SnapshotList",      "SpaceList",          "Status",
    "TaskList",          "TemplateList",       "VolumeDescribe",
    "VolumeInfo",        "VolumeList",         "VolumeStatus",
    "TrafficList",       "GovernorStatus",     "SettingsList",
    "MaintenanceStatus", "MaintenanceList",    "ForgottenList",
    "RecoverStatus",     "HostList",           "TrashList"};
constexpr std::string_view kToOperate[] = {
    "AlarmClear",     "Attach",       "AttachReconnect", "Detach",       "IscsiChange",
    "KeyValueChange", "Reassign",     "SnapshotCreate",  "VolumeCreate", "VolumeDelete",
    "VolumeFreeze",   "VolumeRebase", "VolumeRevert",    "VolumeUpdate", "AlarmAcknowledge",
    "VolumeUndelete", "TrashPurge"};
constexpr std::string_view kToAdminister[] = {"AuditList",
                                              "ClusterLevelRaise",
                                              "DiskAdd",
                                              "DiskEject",
                                              "DiskForget",
                                              "DiskLocate",
                                              "DiskRemove",
                                              "DiskScrub",
                                              "DiskUpdate",
                                              "ForgottenAdopt",
                                              "HostForget",
                                              "HostRemove",
                                              "HostUpdate",
                                              "ClusterShutdown",
                                              "MaintenanceComplete",
                                              "MaintenanceSet",
                                              "MetadataAdd",
                                              "MetadataBackup",
                                              "MetadataRemove",
                                              "MetadataRescan",
                                              "PlacementGroupDelete",
                                              "PlacementGroupUpdate",
                                              "Recover",
                                              "RecoverDiscard",
                                              "RelocatorSet",
                                              "RollbackConfirm",
                                              "ServiceForget",
                                              "SettingsUpdate",
                                              "StandbyStatus",
                                              "TemplateCreate",
                                              "TemplateDelete",
                                              "TemplateUpdate",
                                              "TrashConfirm"};
// These want an admin's key while the cluster is not locked, too: so nobody locks himself out, and
// no stranger makes a token for later.
constexpr std::string_view kToKeepKeys[] = {"AccessLock",  "HostEnroll",  "JoinTokenCreate",
                                            "TokenCreate", "TokenDelete", "TokenList"};
// It comes with a ticket that an admin has made, and only who has that can read the answer.
constexpr std::string_view kByTicket = "MetadataJoin";

bool IsAmong(std::span<const std::string_view> commands, std::string_view command) {
  return std::ranges::find(commands, command) != commands.end();
}

AccessRole RoleFor(std::string_view command) {
  if (IsAmong(kToRead, command)) return ACCESS_ROLE_READ;
  if (IsAmong(kToOperate, command)) return ACCESS_ROLE_OPERATE;
  if (IsAmong(kToAdminister, command) || IsAmong(kToKeepKeys, command)) return ACCESS_ROLE_ADMIN;
  return ACCESS_ROLE_UNSPECIFIED;
}

// These put addresses on machines, which is more than giving volumes to hosts.
bool ChangesPortals(const google::protobuf::Message& request) {
  const auto* change = dynamic_cast<const IscsiChangeRequest*>(&request);
  return change != nullptr && std::ranges::any_of(change->commands(), [](const IscsiCommand& one) {
           return one.what_case() < IscsiCommand::kCreateInitiator;
         });
}

absl::Status WantsKey(const std::string& because) {
  return absl::UnauthenticatedError(
      absl::StrCat(because,
                   ": connect over TLS with its cluster file (storpoolctl --cluster=FILE) or a "
                   "token (STORPOOL_TOKEN); upgrade programs that do not support TLS"));
}

absl::StatusOr<Standing> StandingOfToken(const std::string& digest,
                                         const metadata::Records& records) {
  for (const auto& [key, record] : records.tokens.all()) {
    if (record.digest() != digest) continue;
    return Standing{"token " + record.token().name(), record.token().role()};
  }
  return absl::UnauthenticatedError(
      "this token was deleted: an admin can create another with 'storpoolctl token NAME create'");
}

}  // namespace

absl::StatusOr<Standing> StandingOf(const Visitor& visitor, const metadata::Records& records) {
  const std::string& cluster = records.cluster.name();
  switch (visitor.key()) {
    case Visitor::NONE:
      if (records.cluster.locked())
        return WantsKey(absl::StrCat("cluster ", cluster, " is locked (authentication required)"));
      return Standing{"anybody", ACCESS_ROLE_ADMIN};
    case Visitor::TOKEN:
      return StandingOfToken(visitor.token_digest(), records);
    case Visitor::TOKEN_FILE:
      return Standing{"the token of the folder", ACCESS_ROLE_ADMIN};
    case Visitor::SECRET:
      return Standing{"the cluster file", ACCESS_ROLE_ADMIN};
    default:
      return absl::UnauthenticatedError(
          absl::StrCat("this token or cluster file does not belong to cluster ", cluster,
                       ": copy it again in full, and check the metadata address"));
  }
}

absl::StatusOr<Standing> Permit(const Visitor& visitor, const google::protobuf::Message& request,
                                const metadata::Records& records) {
  const std::string command = CommandOf(request);
  if (command == kByTicket) return Standing{"a ticket"};
  if (command == "JoinTokenRedeem") return Standing{"a join token"};  // which the command checks
  absl::StatusOr<Standing> standing = StandingOf(visitor, records);
  if (!standing.ok()) return standing;
  if (visitor.key() == Visitor::NONE && IsAmong(kToKeepKeys, command)) {
    return WantsKey(
        absl::StrCat(command, " needs credentials for cluster ", records.cluster.name()));
  }
  const AccessRole needed = ChangesPortals(request) ? ACCESS_ROLE_ADMIN : RoleFor(command);
  if (needed == ACCESS_ROLE_UNSPECIFIED) {
    return absl::PermissionDeniedError(absl::StrCat("no role may do ", command));
  }
  if (standing->role >= needed) return standing;
  return absl::PermissionDeniedError(
      absl::StrCat(standing->who, " has the role ", NameOfRole(standing->role), ", and ", command,
                   " needs ", NameOfRole(needed), ": use a token with that role"));
}

std::string CommandOf(const google::protobuf::Message& request) {
  const std::string& name = request.GetDescriptor()->name();
  return name.substr(0, name.rfind("Request"));
}

}  // namespace storpool::api
