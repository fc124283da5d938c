// An error of a command as a caller over gRPC gets it.
#pragma once

#include "absl/status/status.h"
#include "lib/metadata/state/errors.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::api {

inline ApiError ErrorOf(const absl::Status& status) { return metadata::ToApiError(status); }

}  // namespace storpool::api
