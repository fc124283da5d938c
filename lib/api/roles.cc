#include "lib/api/roles.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin_methods.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/security.h"
#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

using metadata::Visitor;

using Access = AdminMethod::Access;

AccessRole RoleFor(Access access) {
  if (access == Access::kRead) return ACCESS_ROLE_READ;
  if (access == Access::kOperate) return ACCESS_ROLE_OPERATE;
  return access == Access::kNobody ? ACCESS_ROLE_UNSPECIFIED : ACCESS_ROLE_ADMIN;
}

// Portal commands add IP addresses to hosts, so they need more than the role operate.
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

absl::Status TokenDeleted() {
  return remedy::Advise(absl::UnauthenticatedError("this token was deleted"),
                        "an admin can create another with 'storpoolctl token NAME create'",
                        {"storpoolctl token NAME create role ROLE"}, ": ");
}

absl::StatusOr<Standing> StandingOfToken(const std::string& digest,
                                         const metadata::Records& records, int64_t now_seconds) {
  for (const auto& [key, record] : records.tokens.all()) {
    if (record.digest() != digest) continue;
    if (metadata::HasExpired(record.token(), now_seconds)) {
      return absl::UnauthenticatedError(
          absl::StrCat("token ", record.token().name(),
                       " has expired: an admin can delete it and create another"));
    }
    return Standing{"token " + record.token().name(), record.token().role(),
                    record.token().project()};
  }
  return TokenDeleted();
}

}  // namespace

absl::Status CheckTokensAreCurrent(const metadata::Records& records) {
  if (!records.cluster.restoring() || records.cluster.level() < model::kRecoveryLevel) {
    return absl::OkStatus();
  }
  return metadata::BusyForNow(absl::StrCat(
      "metadata is in restore mode and waits for node ",
      absl::StrJoin(records.cluster.restore_waits_for(), ", "),
      " to register; until then tokens can only read, and cannot be created or deleted"));
}

absl::StatusOr<Standing> StandingOf(const Visitor& visitor, const metadata::Records& records,
                                    int64_t now_seconds) {
  const std::string& cluster = records.cluster.name();
  switch (visitor.key()) {
    case Visitor::NONE:
      if (records.cluster.locked())
        return WantsKey(absl::StrCat("cluster ", cluster, " is locked (authentication required)"));
      return Standing{"anybody", ACCESS_ROLE_ADMIN};
    case Visitor::TOKEN:
      return StandingOfToken(visitor.token_digest(), records, now_seconds);
    case Visitor::TOKEN_FILE:
      if (records.cluster.security().initial_token_revoked()) return TokenDeleted();
      return Standing{"the token of the folder", ACCESS_ROLE_ADMIN};
    case Visitor::SECRET:
      return Standing{"the cluster file", ACCESS_ROLE_ADMIN};
    case Visitor::HOST:
      return absl::UnauthenticatedError(
          "a restricted host's token only connects its client: use a token of "
          "'storpoolctl token NAME create'");
    default:
      return absl::UnauthenticatedError(
          absl::StrCat("this token or cluster file does not belong to cluster ", cluster,
                       ": copy it again in full, and check the metadata address"));
  }
}

absl::StatusOr<Standing> Permit(const Visitor& visitor, const google::protobuf::Message& request,
                                const metadata::Records& records, int64_t now_seconds) {
  const std::string command = CommandOf(request);
  const Access access = MethodOf(request).access;
  if (access == Access::kTicket) return Standing{"a ticket"};
  if (access == Access::kJoinToken) return Standing{"a join token"};
  absl::StatusOr<Standing> standing = StandingOf(visitor, records, now_seconds);
  if (!standing.ok()) return standing;
  if (visitor.key() == Visitor::NONE && access == Access::kCredentials) {
    return WantsKey(
        absl::StrCat(command, " needs credentials for cluster ", records.cluster.name()));
  }
  if (!standing->project.empty() && !MethodOf(request).is_open_to_projects()) {
    return absl::PermissionDeniedError(
        absl::StrCat(standing->who, " belongs to project ", standing->project, ", and ", command,
                     " concerns the whole cluster: use a token without a project"));
  }
  const AccessRole needed = ChangesPortals(request) ? ACCESS_ROLE_ADMIN : RoleFor(access);
  if (needed == ACCESS_ROLE_UNSPECIFIED) {
    return absl::PermissionDeniedError(absl::StrCat("no role may do ", command));
  }
  const bool is_token = visitor.key() == Visitor::TOKEN || visitor.key() == Visitor::TOKEN_FILE;
  if (is_token && needed > ACCESS_ROLE_READ && standing->role >= needed) {
    SP_RETURN_IF_ERROR(CheckTokensAreCurrent(records));
  }
  if (standing->role >= needed) return standing;
  return absl::PermissionDeniedError(
      absl::StrCat(standing->who, " has the role ", NameOfRole(standing->role), ", and ", command,
                   " needs ", NameOfRole(needed), ": use a token with that role"));
}

std::string CommandOf(const google::protobuf::Message& request) {
  return std::string(MethodOf(request).name);
}

}  // namespace storpool::api
