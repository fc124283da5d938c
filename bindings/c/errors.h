// Errors of the library as the numbers of storpool.h.
#pragma once

#include <string_view>

#include "absl/status/status.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::capi {

// The number that says what to do about `status`, of this library or of a metadata daemon.
int ErrorOf(const absl::Status& status);

// Return the result for a C caller. The text of an error becomes the thread's sp_last_message().
int Report(int error, std::string_view text);
int Report(const absl::Status& status);
// The reason, objects and remedies of `details` become those of sp_last_error().
int Report(int error, std::string_view text, ApiError details);
ApiError LastDetails();
// Becomes the thread's sp_last_warning().
void ReportWarning(std::string_view text);
// SP_EINVAL, for a required argument that is null or empty.
int Missing(std::string_view argument);

}  // namespace storpool::capi
