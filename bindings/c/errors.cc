#include "bindings/c/errors.h"

#include <cerrno>
#include <string>

#include "bindings/c/storpool.h"

namespace storpool::capi {
namespace {

// Has no destructor, because the host's own destructors may still call the library.
thread_local char last_message[2048];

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
  return error;
}

int Report(const absl::Status& status) {
  return status.ok() ? SP_OK : Report(ErrorOf(status), std::string(status.message()));
}

int Missing(std::string_view argument) {
  return Report(SP_EINVAL, "the argument " + std::string(argument) + " is null or empty");
}

}  // namespace storpool::capi

const char* sp_strerror(int error) { return storpool::capi::MeaningOf(error).text; }

int sp_errno(int error) { return storpool::capi::MeaningOf(error).errno_value; }

const char* sp_last_message(void) { return storpool::capi::last_message; }
