// The HTTP listener for a daemon's metrics. It runs on its own thread.
//
// Invariant: if the cluster requires authentication, every request needs a token. Until a node or
// client has received the list of valid tokens, it accepts any token sealed by the secret in use.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/log_sink.h"
#include "lib/http/server.h"
#include "lib/metrics/metrics.h"
#include "storpool/v1/control.pb.h"

namespace storpool::server {

inline constexpr char kMetricsHelp[] =
    "HOST:PORT on which to serve /metrics for Prometheus (needs a token); https://HOST:PORT uses "
    "TLS with the cluster's CA; default: disabled";

struct MetricsListener {
  std::string address;  // as --metrics
  std::shared_ptr<const Keyring> keyring;
  env::LogSink* log = nullptr;  // outlives the server
  // Both on the listener's thread. The token may be empty.
  std::function<bool(const std::string& token)> admits;
  std::function<void(http::Request request, http::Reply reply)> handle;
  // Refuses a request with a valid token by its header. None: all but GET are refused.
  std::function<std::optional<http::Response>(const http::Head& head)> check = nullptr;
};

// HOST:PORT of a value of --metrics.
std::string MetricsAddress(const std::string& setting);
// Refuses a value that this kind of host cannot serve.
absl::Status CheckMetrics(const std::string& setting, bool is_restricted);

// nullptr without an address. Errors name the address and the way out.
absl::StatusOr<std::unique_ptr<http::Server>> StartListener(MetricsListener listener);

bool MayRead(const std::optional<Readers>& readers, const Keyring& keyring,
             const std::string& token);
http::Response MetricsOrNotFound(const http::Head& head, const std::function<std::string()>& text);

// Of a NodeServer or a ClientServer, which outlives the listener.
template <class Member>
absl::StatusOr<std::unique_ptr<http::Server>> ServeMetrics(Member& member,
                                                           const std::string& address,
                                                           env::LogSink& log) {
  return StartListener({address, member.keyring(), &log,
                        [&member](const std::string& token) {
                          return MayRead(member.readers(), *member.keyring(), token);
                        },
                        [&member](const http::Request& request, http::Reply reply) {
                          reply([&member, head = request.head] {
                            return MetricsOrNotFound(
                                head, [&member] { return metrics::TextOf(member.Figures()); });
                          });
                        }});
}

}  // namespace storpool::server
