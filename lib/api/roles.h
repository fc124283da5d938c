// Who may do what (docs/operations/security.md).
//
// Always holds: a command without a line in the table of roles.cc is refused to everybody.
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

// What a visitor is to the cluster.
struct Standing {
  std::string who;  // "token backup", "the cluster file"
  AccessRole role = ACCESS_ROLE_UNSPECIFIED;
};

// kUnauthenticated, with the way out: he is nothing to it.
absl::StatusOr<Standing> StandingOf(const metadata::Visitor& visitor,
                                    const metadata::Records& records, int64_t now_seconds);

// The same, for one request. kPermissionDenied: his role is not enough for it.
absl::StatusOr<Standing> Permit(const metadata::Visitor& visitor,
                                const google::protobuf::Message& request,
                                const metadata::Records& records, int64_t now_seconds);

// "VolumeCreate".
std::string CommandOf(const google::protobuf::Message& request);

}  // namespace storpool::api
