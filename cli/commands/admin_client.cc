#include "cli/commands/admin_client.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>

#include <chrono>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/wrapped_changes.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/remedy/refusal.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/channel.h"

namespace storpool::cli {
namespace {

constexpr char kPayload[] = "storpool.ApiError";

absl::Status FromApiError(const ApiError& error, absl::StatusCode code) {
  absl::Status status(code, error.descr());
  status.SetPayload(kPayload, absl::Cord(error.SerializeAsString()));
  return status;
}

// gRPC's own failures, in words that name the remedy.
std::string Explain(const rpc::CallOutcome& outcome, const std::string& request,
                    const std::vector<std::string>& addresses, int64_t timeout,
                    const std::string& last_resort) {
  const std::string& cause = outcome.error.descr();
  if (outcome.code == absl::StatusCode::kDeadlineExceeded) {
    return absl::StrCat("metadata at ", outcome.address, " has not answered within ", timeout,
                        " s; the request may still take effect");
  }
  if (outcome.code == absl::StatusCode::kUnimplemented && !outcome.may_be_done) {
    return absl::StrCat("metadata at ", outcome.address,
                        " runs an older release that cannot do this (", request,
                        "): update storpool_metadata");
  }
  if (outcome.code != absl::StatusCode::kUnavailable) return cause;
  if (outcome.may_be_done) {
    return absl::StrCat("the connection to metadata at ", outcome.address, " was lost (", cause,
                        ") before it answered ", request,
                        ": check whether it took effect before you retry");
  }
  return absl::StrCat(
      "metadata at ", absl::StrJoin(addresses, ", "), " cannot be reached (", cause,
      "): start storpool_metadata, or specify its address with --metadata=HOST:PORT", last_resort);
}

const char* NameOf(absl::StatusCode code) {
  switch (code) {
    case absl::StatusCode::kNotFound:
      return "objectDoesNotExist";
    case absl::StatusCode::kAlreadyExists:
      return "objectExists";
    case absl::StatusCode::kInvalidArgument:
      return "invalidParam";
    case absl::StatusCode::kResourceExhausted:
      return "insufficientResources";
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kUnavailable:
      return "busy";
    case absl::StatusCode::kUnimplemented:
      return "notSupported";
    case absl::StatusCode::kUnauthenticated:
      return "unauthorized";
    case absl::StatusCode::kPermissionDenied:
      return "forbidden";
    default:
      return "internalError";
  }
}

// gRPC tells why a connection has failed only in the error of a call.
absl::StatusOr<std::shared_ptr<grpc::Channel>> Connected(
    absl::StatusOr<std::shared_ptr<grpc::Channel>> channel, Duration limit) {
  if (!channel.ok() || rpc::IsConnected(**channel, limit)) return channel;
  if ((*channel)->GetState(false) != GRPC_CHANNEL_TRANSIENT_FAILURE) {
    return absl::UnavailableError("no connection");
  }
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::milliseconds(100));
  ClusterLevelAnswer unused;
  const grpc::Status status = rpc::CallAdmin(**channel, context, ClusterLevelRequest(), unused);
  return status.ok() ? channel : absl::UnavailableError(status.error_message());
}

}  // namespace

absl::Status WithNote(const absl::Status& status, const std::string& note) {
  ApiError error = ApiErrorOf(status);
  absl::StrAppend(error.mutable_descr(), "; ", note);
  return FromApiError(error, status.code());
}

ApiError ApiErrorOf(const absl::Status& status) {
  ApiError error;
  const absl::optional<absl::Cord> payload = status.GetPayload(kPayload);
  if (!payload.has_value() || !error.ParseFromString(std::string(*payload))) {
    error.set_name(NameOf(status.code()));
    error.set_transient(status.code() == absl::StatusCode::kUnavailable);
    PutCause(status, error);
    *error.mutable_remedies() = remedy::RemediesOf(status);
  }
  error.set_descr(std::string(status.message()));  // It may have gained a context.
  return error;
}

absl::Status BusyError(const std::string& text) {
  ApiError error;
  error.set_name("busy");
  error.set_descr(text);
  return FromApiError(error, absl::StatusCode::kFailedPrecondition);
}

AdminClient::AdminClient(std::vector<std::string> addresses, Connect connect, FindKey find_key,
                         rpc::AdminClient::Options hooks)
    : connect_(std::move(connect)), find_key_(std::move(find_key)) {
  hooks.connect = [dial = connect_, key = key_](const std::string& address, Duration limit) {
    return Connected(dial(address, limit, *key), limit);
  };
  hooks.connect_limits = {Duration::Millis(300), Duration::Seconds(2), Duration::Seconds(12)};
  hooks.connect_limit_of_only = Duration::Seconds(20);
  client_ = std::make_shared<rpc::AdminClient>(std::move(addresses), std::move(hooks));
}

absl::Status AdminClient::Send(const google::protobuf::Message& request,
                               google::protobuf::Message& answer, int64_t timeout_seconds) {
  return WithKey(request.GetDescriptor()->name(), timeout_seconds, [&] {
    return client_->Send(request, answer, {.answer = Duration::Seconds(timeout_seconds)});
  });
}

absl::Status AdminClient::Ask(const google::protobuf::Message& request,
                              google::protobuf::Message& answer, int64_t timeout_seconds) {
  const bool is_change = !api::MethodOf(request).is_query();
  absl::Status status;
  if (is_change && previews_) {
    DryRunAnswer dry_run;
    SP_RETURN_IF_ERROR(Send(api::DryRunOf(request), dry_run, kTimeoutSeconds));
    dry_run_ = std::move(dry_run);
    return absl::AbortedError("this is a dry run");
  }
  if (is_change && !digest_.empty()) {
    BoundChangeAnswer bound;
    status = Send(api::BoundChangeOf(request, digest_), bound, timeout_seconds);
    if (status.ok() && bound.answer().UnpackTo(&answer)) digest_.clear();
  } else {
    status = Send(request, answer, timeout_seconds);
  }
  const std::string* warning = api::WarningOf(answer);
  if (status.ok() && warning != nullptr && !warning->empty()) warning_ = *warning;
  return status;
}

absl::Status AdminClient::Backup(
    const std::function<absl::Status(const std::string& piece)>& on_piece) {
  absl::Status taken;
  const auto take = [&](const std::string& piece) { return (taken = on_piece(piece)).ok(); };
  const absl::Status status =
      WithKey("MetadataBackupRequest", kForEver, [&] { return client_->SendBackup(take, {}); });
  return taken.ok() ? status : taken;
}

absl::Status AdminClient::WithKey(const std::string& request, int64_t timeout_seconds,
                                  const std::function<rpc::CallOutcome()>& send) {
  SP_ASSIGN_OR_RETURN(*key_, find_key_(nullptr));
  const std::vector<std::string> asked = addresses();
  rpc::CallOutcome outcome = send();
  if (outcome.code == absl::StatusCode::kUnauthenticated && key_->word.empty() &&
      !outcome.may_be_done) {
    const Lock lock = {outcome.cluster, outcome.cluster_file};
    SP_ASSIGN_OR_RETURN(*key_, find_key_(&lock));
    if (!key_->word.empty()) outcome = send();
  }
  if (outcome.ok()) return absl::OkStatus();
  if (!outcome.is_from_metadata) {
    outcome.error.set_name(NameOf(outcome.code));
    outcome.error.set_descr(Explain(outcome, request, asked, timeout_seconds, last_resort_));
  }
  return FromApiError(outcome.error, outcome.code);
}

}  // namespace storpool::cli
