// Authorizes admin commands by the caller's role (docs/operations/security.md).
//
// Invariant: a command without a row in admin_methods.cc is refused to all callers.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::metadata {
struct Records;
class Visitor;
}  // namespace storpool::metadata

namespace storpool::api {

// Of the token in metadata's directory. No other token can have such a name.
inline constexpr char kInitialTokenName[] = "json-api:initial";

// An authenticated caller's name and role.
struct Standing {
  std::string who;  // "token backup", "the cluster file"
  AccessRole role = ACCESS_ROLE_UNSPECIFIED;
  std::string project = "";  // empty: none
};

// kUnauthenticated, with a remedy: the caller has no valid credentials.
absl::StatusOr<Standing> StandingOf(const metadata::Visitor& visitor,
                                    const metadata::Records& records, int64_t now_seconds);

// `busy` in restore mode, at whose end the tokens are those that the disks know.
absl::Status CheckTokensAreCurrent(const metadata::Records& records);

// As StandingOf, for one request. kPermissionDenied: the caller's role is too low.
absl::StatusOr<Standing> Permit(const metadata::Visitor& visitor,
                                const google::protobuf::Message& request,
                                const metadata::Records& records, int64_t now_seconds);

// "VolumeCreate".
std::string CommandOf(const google::protobuf::Message& request);

}  // namespace storpool::api
