#include "lib/env/etcd/etcd_member.h"

#include <grpcpp/create_channel.h>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/etcd/etcd_credentials.h"

namespace storpool::env {
namespace {

// What a line of a gigabit brings within the time-out of a request, and more.
constexpr int kAnswerBytesMax = 64 << 20;

grpc::ChannelArguments Arguments() {
  grpc::ChannelArguments arguments;
  // A transaction that was not answered is sent again by whoever can compare what it found.
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);  // etcd is near; a proxy is for elsewhere
  arguments.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);    // small messages: it would double the packets
  // A member that comes back is used within a second, not within two minutes.
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 3000);  // gRPC's connect timeout
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1000);
  // Finds out about a watched member that is gone. Below 5 s etcd would hang up.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 10000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 3000);
  arguments.SetMaxReceiveMessageSize(kAnswerBytesMax);
  return arguments;
}

// Which of these gRPC says is chance: whether a read or a write is first to find out, and whether
// the member had left bytes unread, which makes its close a reset.
bool IsHangUp(absl::string_view reason) {
  return reason == "Socket closed" || reason == "Endpoint read failed" ||
         reason == "Connection reset by peer" || reason == "Broken pipe";
}

}  // namespace

absl::Status EtcdMember::Error(const grpc::Status& status) const {
  const std::string& said = status.error_message();
  std::string why = said;
  if (status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED) {
    why = "no answer in time";
  } else if (absl::StartsWith(said, "failed to connect")) {
    why = WhyNoConnection(said);
  }
  return absl::Status(static_cast<absl::StatusCode>(status.error_code()),
                      absl::StrCat("etcd at ", address, ": ", why));
}

// The reason ends a long line, in which gRPC repeats the address and names its own parts.
std::string EtcdMember::WhyNoConnection(absl::string_view said) const {
  const absl::string_view reason = absl::StripAsciiWhitespace(said.substr(said.rfind(':') + 1));
  // When gRPC gives up on a host that is silent, it may report its own shutdown as a reset.
  if (reason == "tcp handshaker shutdown" ||
      (IsHangUp(reason) && absl::StrContains(said, "Failed to connect to remote host"))) {
    return "no connection: its host does not answer";
  }
  if (reason == "certificate verify failed") {
    return absl::StrCat("its certificate cannot be verified with ", authority_path);
  }
  if (!IsHangUp(reason)) return absl::StrCat("no connection: ", reason);
  return absl::StrCat("it closed the connection; it probably ",
                      certificate_path.empty() ? "expects TLS" : "refuses " + certificate_path);
}

absl::StatusOr<std::vector<EtcdMember>> MembersOf(const EtcdOptions& options) {
  SP_CHECK(!options.endpoints.empty());
  const auto credentials = CredentialsOf(options);
  if (!credentials.ok()) return credentials.status();
  std::vector<EtcdMember> members;
  members.reserve(options.endpoints.size());
  for (const std::string& address : options.endpoints) {
    members.push_back({address, options.authority_path, options.certificate_path,
                       grpc::CreateCustomChannel(address, *credentials, Arguments())});
  }
  return members;
}

}  // namespace storpool::env
