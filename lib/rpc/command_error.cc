#include "lib/rpc/command_error.h"

#include <string>
#include <utility>

#include "absl/strings/cord.h"
#include "lib/api/unanswered.h"
#include "lib/metadata/state/errors.h"
#include "lib/remedy/refusal.h"
#include "lib/rpc/api_error.h"

namespace storpool::rpc {
namespace {

constexpr char kDetailsUrl[] = "storpool.details";

}  // namespace

grpc::Status ToGrpc(const absl::Status& status) {
  if (status.ok()) return grpc::Status::OK;
  const auto code = static_cast<grpc::StatusCode>(status.raw_code());
  if (const auto details = status.GetPayload(kDetailsUrl)) {
    return {code, std::string(status.message()), std::string(*details)};
  }
  ApiError error = metadata::ToApiError(status);
  error.set_unanswered(api::IsUnanswered(status));
  return StatusOf(code, std::move(error));
}

absl::Status FromGrpc(const grpc::Status& status) {
  const ApiError error = ErrorOf(status);
  absl::Status result(static_cast<absl::StatusCode>(status.error_code()), status.error_message());
  // One code has several names; the others follow from theirs.
  for (const auto make : {metadata::Busy, metadata::VersionMismatch}) {
    const absl::Status named = make(status.error_message());
    if (named.code() == result.code() && metadata::ErrorName(named) == error.name()) result = named;
  }
  result = remedy::WithRemedies(WithCause(error, result), error.remedies());
  result.SetPayload(kDetailsUrl, absl::Cord(status.error_details()));
  return error.unanswered() ? api::MarkUnanswered(std::move(result)) : result;
}

}  // namespace storpool::rpc
