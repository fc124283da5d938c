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
// A machine that is gone costs little where there is another one to ask.
constexpr Duration kConnectLimit = Duration::Millis(300);
constexpr Duration kConnectLimitOfTheLast = Duration::Seconds(20);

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
  grpc::Status status;
  std::string asked;
  for (const std::string& address : addresses_) {
    const bool last = &address == &addresses_.back();
    const Duration limit = last ? kConnectLimitOfTheLast : kConnectLimit;
    const auto channel = connect_(address, limit, key);
    if (absl::IsUnauthenticated(channel.status())) return channel.status();
    // gRPC itself says best why nobody can be asked; but not whether something was sent.
    const bool sent =
        channel.ok() && ((last && !sending.only_once) || rpc::IsConnected(**channel, limit));
    grpc::ClientContext context;
    SetTimeout(sending.timeout_seconds, context);
    status = sent ? send(**channel, context)
                  : grpc::Status(
                        grpc::StatusCode::UNAVAILABLE,
                        channel.ok() ? "no connection" : std::string(channel.status().message()));
    if (status.ok()) return absl::OkStatus();
    asked = address;
    if (status.error_code() == grpc::StatusCode::UNAUTHENTICATED) {
      const rpc::Headers& told = context.GetServerTrailingMetadata();
      lock = {rpc::HeaderOf(told, rpc::kClusterHeader),
              rpc::HeaderOf(told, rpc::kClusterFileHeader)};
    }
    if (status.error_code() != grpc::StatusCode::UNAVAILABLE) break;
    const bool from_metadata = !status.error_details().empty();
    if (from_metadata) {
      if (rpc::ErrorOf(status).unanswered()) continue;  // it knows no leader; another one may
      break;
    }
    if (sending.only_once && sent) return MayBeDone(status, sending.request, address);
    asked = absl::StrJoin(addresses_, ", ");
  }
  ApiError error = rpc::ErrorOf(status);
  if (status.error_details().empty()) {
    error.set_name(NameOf(static_cast<absl::StatusCode>(status.error_code())));
    error.set_descr(Explain(status, sending.request, asked, sending.timeout_seconds));
  }
  return FromApiError(error, status.error_code());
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
