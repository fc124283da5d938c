#include "cli/commands/admin_client.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>

#include <chrono>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/api_error.h"
#include "lib/rpc/channel.h"
#include "lib/rpc/headers.h"

namespace storpool::cli {
namespace {

constexpr char kPayload[] = "storpool.ApiError";
// For each round over the addresses that have timed out so far: a host that is gone costs little
// while there is another one to ask, and a slow one is still reached.
constexpr Duration kConnectLimits[] = {Duration::Millis(300), Duration::Seconds(2),
                                       Duration::Seconds(12)};
constexpr Duration kConnectLimitOfTheOnly = Duration::Seconds(20);

absl::Status FromApiError(const ApiError& error, grpc::StatusCode code) {
  absl::Status status(static_cast<absl::StatusCode>(code), error.descr());
  status.SetPayload(kPayload, absl::Cord(error.SerializeAsString()));
  return status;
}

// gRPC's own failures, in words that name the way out.
std::string Explain(const grpc::Status& status, const std::string& request,
                    const std::string& address, int64_t timeout) {
  if (status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED) {
    return absl::StrCat("metadata at ", address, " has not answered within ", timeout,
                        " s; the request may still take effect");
  }
  if (status.error_code() == grpc::StatusCode::UNIMPLEMENTED) {
    return absl::StrCat("metadata at ", address, " runs an older release that cannot do this (",
                        request, "): update storpool_metadata");
  }
  if (status.error_code() != grpc::StatusCode::UNAVAILABLE) return status.error_message();
  return absl::StrCat(
      "metadata at ", address, " cannot be reached (", status.error_message(),
      "): start storpool_metadata, or specify its address with --metadata=HOST:PORT");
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
    case absl::StatusCode::kUnavailable:
      return "busy";
    case absl::StatusCode::kUnimplemented:
      return "notSupported";
    case absl::StatusCode::kUnauthenticated:
      return "unauthorized";
    default:
      return "internalError";
  }
}

// Not transient: who asks again may change it twice.
absl::Status MayBeDone(const grpc::Status& status, const std::string& request,
                       const std::string& address) {
  ApiError error;
  error.set_name("busy");
  error.set_descr(absl::StrCat("the connection to metadata at ", address, " was lost (",
                               status.error_message(), ") before it answered ", request,
                               ": check whether it took effect before you retry"));
  return FromApiError(error, status.error_code());
}

void SetTimeout(int64_t seconds, grpc::ClientContext& context) {
  if (seconds == AdminClient::kForEver) return;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(seconds));
}

}  // namespace

absl::Status WithNote(const absl::Status& status, const std::string& note) {
  ApiError error = ApiErrorOf(status);
  absl::StrAppend(error.mutable_descr(), "; ", note);
  return FromApiError(error, static_cast<grpc::StatusCode>(status.code()));
}

ApiError ApiErrorOf(const absl::Status& status) {
  ApiError error;
  const absl::optional<absl::Cord> payload = status.GetPayload(kPayload);
  if (payload.has_value() && error.ParseFromString(std::string(*payload))) return error;
  error.Clear();
  error.set_name(NameOf(status.code()));
  error.set_descr(std::string(status.message()));
  error.set_transient(status.code() == absl::StatusCode::kUnavailable);
  return error;
}

absl::Status BusyError(const std::string& text) {
  ApiError error;
  error.set_name("busy");
  error.set_descr(text);
  return FromApiError(error, grpc::StatusCode::FAILED_PRECONDITION);
}

absl::Status AdminClient::Ask(const google::protobuf::Message& request, bool only_once,
                              int64_t timeout_seconds, google::protobuf::Message& answer) {
  return Try({request.GetDescriptor()->name(), timeout_seconds, only_once},
             [&](grpc::Channel& channel, grpc::ClientContext& context) {
               answer.Clear();
               return rpc::CallAdmin(channel, context, request, answer);
             });
}

absl::Status AdminClient::Try(const Sending& sending, const Send& send) {
  absl::StatusOr<rpc::Key> key = find_key_(nullptr);
  if (!key.ok()) return key.status();
  Lock lock;
  const absl::Status status = TryWith(*key, sending, send, lock);
  if (!absl::IsUnauthenticated(status) || !key->word.empty()) return status;
  key = find_key_(&lock);
  if (!key.ok()) return key.status();
  return key->word.empty() ? status : TryWith(*key, sending, send, lock);
}

absl::Status AdminClient::TryWith(const rpc::Key& key, const Sending& sending, const Send& send,
                                  Lock& lock) {
  absl::Status failure, no_leader;
  std::vector<std::string> left = addresses_;
  for (const Duration limit : kConnectLimits) {
    for (const std::string& address : std::exchange(left, {})) {
      const bool is_only = addresses_.size() == 1;
      Attempt attempt =
          TryAt(address, is_only ? kConnectLimitOfTheOnly : limit, key, sending, send, lock);
      if (is_only || attempt.result == Attempt::Result::kFinal) return attempt.status;
      if (attempt.result == Attempt::Result::kTimedOut) left.push_back(address);
      (attempt.result == Attempt::Result::kNoLeader ? no_leader : failure) =
          std::move(attempt.status);
    }
    // That daemon says more than the silent ones will, so the longest round is skipped.
    if (!no_leader.ok() && limit > kConnectLimits[0]) return no_leader;
  }
  return failure;
}

AdminClient::Attempt AdminClient::TryAt(const std::string& address, Duration limit,
                                        const rpc::Key& key, const Sending& sending,
                                        const Send& send, Lock& lock) {
  using enum Attempt::Result;
  const auto began = std::chrono::steady_clock::now();
  const auto channel = connect_(address, limit, key);
  if (absl::IsUnauthenticated(channel.status())) return {kFinal, channel.status()};
  const bool connected = channel.ok() && rpc::IsConnected(**channel, limit);
  const bool timed_out = !connected && std::chrono::steady_clock::now() - began >
                                           std::chrono::nanoseconds(limit.nanos() / 2);
  // gRPC itself says best why nobody can be asked; but not whether something was sent.
  const bool sent = connected || (channel.ok() && !timed_out && !sending.only_once);
  grpc::ClientContext context;
  SetTimeout(sending.timeout_seconds, context);
  const grpc::Status status =
      sent ? send(**channel, context)
           : grpc::Status(grpc::StatusCode::UNAVAILABLE,
                          channel.ok() ? "no connection" : std::string(channel.status().message()));
  if (status.ok() && on_addresses_) {
    const std::string all =
        rpc::HeaderOf(context.GetServerTrailingMetadata(), rpc::kAddressesHeader);
    if (!all.empty()) addresses_ = on_addresses_(absl::StrCat(address, " ", all));
  }
  if (status.ok()) return {kFinal, absl::OkStatus()};
  const grpc::StatusCode code = status.error_code();
  if (code == grpc::StatusCode::UNAUTHENTICATED) {
    const rpc::Headers& told = context.GetServerTrailingMetadata();
    lock = {rpc::HeaderOf(told, rpc::kClusterHeader), rpc::HeaderOf(told, rpc::kClusterFileHeader)};
  }
  const bool unavailable = code == grpc::StatusCode::UNAVAILABLE;
  ApiError error = rpc::ErrorOf(status);
  if (const bool from_metadata = !status.error_details().empty(); from_metadata) {
    return {unavailable && error.unanswered() ? kNoLeader : kFinal, FromApiError(error, code)};
  }
  if (unavailable && sending.only_once && sent)
    return {kFinal, MayBeDone(status, sending.request, address)};
  error.set_name(NameOf(static_cast<absl::StatusCode>(code)));
  error.set_descr(Explain(status, sending.request,
                          unavailable ? absl::StrJoin(addresses_, ", ") : address,
                          sending.timeout_seconds));
  return {timed_out ? kTimedOut : unavailable ? kUnreachable : kFinal, FromApiError(error, code)};
}

absl::Status AdminClient::Backup(
    const std::function<absl::Status(const std::string& piece)>& on_piece) {
  absl::Status taken;
  const absl::Status status =
      Try({"MetadataBackupRequest", kForEver},
          [&](grpc::Channel& channel, grpc::ClientContext& context) {
            return rpc::ReadBackup(channel, context, [&](const std::string& piece) {
              taken = on_piece(piece);
              return taken.ok();
            });
          });
  return taken.ok() ? status : taken;
}

}  // namespace storpool::cli
