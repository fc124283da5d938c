// An error of a command as a caller over gRPC gets it.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "lib/metadata/state/errors.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::api {

inline ApiError ErrorOf(const absl::Status& status) {
  ApiError error;
  error.set_name(std::string(metadata::ErrorName(status)));
  error.set_reason(metadata::ErrorReason(status));
  error.set_descr(std::string(status.message()));
  error.set_transient(absl::IsUnavailable(status));
  return error;
}

}  // namespace storpool::api
