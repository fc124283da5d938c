// DryRun and BoundChange carry the request of another method. This packs and unpacks it, for
// servers and clients.
//
// Invariant: only a change that is one log command, and has no other effect, is ever unpacked.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "lib/api/admin_methods.h"

namespace storpool::api {

// kUnimplemented, with the reason, for a method that has no dry run.
absl::Status CheckHasDryRun(const AdminMethod& method);

DryRunRequest DryRunOf(const google::protobuf::Message& change);
BoundChangeRequest BoundChangeOf(const google::protobuf::Message& change, std::string digest);

bool IsWrapper(const google::protobuf::Message& request);

struct WrappedChange {
  std::unique_ptr<google::protobuf::Message> request;
  std::shared_ptr<google::protobuf::Message> answer;  // empty, of the type that belongs to it
};
// IsWrapper must hold.
absl::StatusOr<WrappedChange> Unwrap(const google::protobuf::Message& wrapper);

}  // namespace storpool::api
