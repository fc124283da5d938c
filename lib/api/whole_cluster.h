// For callers that show what an answer says about the whole cluster. A project's token gets those
// fields empty, and that must not be shown as zeroes.
#pragma once

#include "absl/status/status.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::api {

inline absl::Status CheckSeesCluster(const AccessStatusAnswer& access) {
  if (access.project().empty()) return absl::OkStatus();
  return absl::PermissionDeniedError(
      "this concerns the whole cluster, and the token belongs to project " + access.project() +
      "; see 'volume status' and 'project " + access.project() + " info'");
}

}  // namespace storpool::api
