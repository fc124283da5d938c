// Errors with StorPool's names, which its public clients test. The name travels as a payload of the
// status, so that a front end renders it without guessing.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "lib/base/reasons.h"

namespace storpool {
class ApiError;
}  // namespace storpool

namespace storpool::metadata {

absl::Status ObjectDoesNotExist(std::string_view text);  // kNotFound
absl::Status ObjectExists(std::string_view text);        // kAlreadyExists
// The same, with the object that is missing or in the way.
absl::Status ObjectDoesNotExist(const NamedObject& object, std::string_view text);
absl::Status ObjectExists(const NamedObject& object, std::string_view text);
// Until somebody does something about it.
absl::Status Busy(std::string_view text);  // kFailedPrecondition
// Passes by itself: front ends call it transient, and clients try again.
absl::Status BusyForNow(std::string_view text);             // kUnavailable
absl::Status InvalidParam(std::string_view text);           // kInvalidArgument
absl::Status VersionMismatch(std::string_view text);        // kFailedPrecondition
absl::Status InsufficientResources(std::string_view text);  // kResourceExhausted

// Tells errors of one name apart (ApiError.reason): names are StorPool's, and stay.
using storpool::Because;
using storpool::ErrorReason;

// StorPool's name of the error: of the payload, or by the code for a status from elsewhere
// ("internalError" when nothing fits); empty for OK.
std::string_view ErrorName(const absl::Status& status);
// With its name, reason, objects and remedies.
ApiError ToApiError(const absl::Status& status);

}  // namespace storpool::metadata
