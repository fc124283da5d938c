#include "bindings/c/errors.h"

#include <google/protobuf/util/json_util.h>

#include <cerrno>
#include <string>
#include <vector>

#include "bindings/c/findings.h"
#include "bindings/c/storpool.h"
#include "lib/base/reasons.h"
#include "lib/remedy/refusal.h"

namespace storpool::capi {
namespace {

// These have no destructors, because the host's own destructors may still call the library.
thread_local char last_message[2048];
thread_local char last_warning[512];
thread_local char last_details[4096];  // a serialized ApiError
thread_local int last_details_bytes = 0;

struct Meaning {
  int error;
  int errno_value;
  const char* text;
};

Meaning MeaningOf(int error) {
  static constexpr Meaning kMeanings[] = {
      {SP_OK, 0, "done"},
      {SP_EINVAL, EINVAL, "invalid argument"},
      {SP_ENOENT, ENOENT, "no such volume"},
      {SP_EACCES, EACCES, "not allowed"},
      {SP_EBUSY, EBUSY, "the volume is in use"},
      {SP_ENOSPC, ENOSPC, "the cluster is out of space"},
      {SP_EIO, EIO, "all copies of the data are damaged or lost"},
      {SP_EFENCED, ESHUTDOWN, "the session of the volume has ended"},
      {SP_ETIMEDOUT, ETIMEDOUT, "timed out"},
      {SP_EUNAVAILABLE, ENOTCONN, "not connected, or being closed"},
      {SP_EDEADLOCK, EDEADLK, "a blocking call is not allowed in a callback"},
      {SP_EINTERNAL, EIO, "internal error in the library"},
      {SP_EEXIST, EEXIST, "already exists"},
      {SP_ENOTSUP, ENOTSUP, "not supported"},
  };
  for (const Meaning& meaning : kMeanings) {
    if (meaning.error == error) return meaning;
  }
  return {error, EIO, "unknown error"};
}

}  // namespace

int ErrorOf(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kOk:
      return SP_OK;
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kOutOfRange:
      return SP_EINVAL;
    case absl::StatusCode::kNotFound:
      return SP_ENOENT;
    case absl::StatusCode::kPermissionDenied:
    case absl::StatusCode::kUnauthenticated:
      return SP_EACCES;
    case absl::StatusCode::kAlreadyExists:
      return SP_EEXIST;
    case absl::StatusCode::kUnimplemented:
      return SP_ENOTSUP;
    case absl::StatusCode::kFailedPrecondition:
      return SP_EBUSY;
    case absl::StatusCode::kResourceExhausted:
      return SP_ENOSPC;
    case absl::StatusCode::kDataLoss:
      return SP_EIO;
    case absl::StatusCode::kAborted:
    case absl::StatusCode::kCancelled:
      return SP_EFENCED;
    case absl::StatusCode::kDeadlineExceeded:
      return SP_ETIMEDOUT;
    case absl::StatusCode::kUnavailable:
      return SP_EUNAVAILABLE;
    default:
      return SP_EINTERNAL;
  }
}

int Report(int error, std::string_view text) {
  last_message[text.copy(last_message, sizeof(last_message) - 1)] = '\0';
  last_details_bytes = 0;
  return error;
}

int Report(int error, std::string_view text, ApiError details) {
  Report(error, text);
  if (details.ByteSizeLong() > sizeof(last_details)) details.clear_remedies();
  if (details.SerializeToArray(last_details, sizeof(last_details)))
    last_details_bytes = details.GetCachedSize();
  return error;
}

ApiError LastDetails() {
  ApiError details;
  return details.ParseFromArray(last_details, last_details_bytes) ? details : ApiError();
}

int Report(const absl::Status& status) {
  if (status.ok()) return SP_OK;
  ApiError details;
  PutCause(status, details);
  *details.mutable_remedies() = remedy::RemediesOf(status);
  return Report(ErrorOf(status), std::string(status.message()), details);
}

void ReportWarning(std::string_view text) {
  last_warning[text.copy(last_warning, sizeof(last_warning) - 1)] = '\0';
}

int Missing(std::string_view argument) {
  return Report(SP_EINVAL, "the argument " + std::string(argument) + " is null or empty");
}

}  // namespace storpool::capi

const char* sp_strerror(int error) { return storpool::capi::MeaningOf(error).text; }

int sp_errno(int error) { return storpool::capi::MeaningOf(error).errno_value; }

const char* sp_last_message(void) { return storpool::capi::last_message; }

const char* sp_last_warning(void) { return storpool::capi::last_warning; }

void sp_last_error(void (*visit)(void* context, const sp_error_details* details), void* context) {
  if (visit == nullptr) return;
  const storpool::ApiError error = storpool::capi::LastDetails();
  std::vector<sp_error_object> objects;
  for (const storpool::ErrorObject& object : error.objects())
    objects.push_back({object.kind().c_str(), object.name().c_str()});
  storpool::capi::FindingViews views;
  const std::vector<sp_remedy>& remedies = views.Of(error.remedies());
  std::string json;
  if (!google::protobuf::util::MessageToJsonString(error, &json).ok()) json = "{}";
  const sp_error_details details = {error.reason().c_str(), objects.data(),  objects.size(),
                                    remedies.data(),        remedies.size(), json.c_str()};
  visit(context, &details);
}
