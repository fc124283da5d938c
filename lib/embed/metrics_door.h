// The door at which a daemon is monitored (docs/operations/monitoring.md), on a thread of its own.
//
// Always holds: in a cluster that is locked nothing is answered without a token. A node or client
// that metadata has not told which tokens hold takes any that the cluster has ever made.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "lib/base/digest.h"
#include "lib/embed/cluster_file.h"
#include "lib/env/log_sink.h"
#include "lib/http/server.h"
#include "lib/metrics/metrics.h"
#include "storpool/v1/control.pb.h"

namespace storpool::embed {

inline constexpr char kMetricsHelp[] =
    "address at which Prometheus reads /metrics, with a token of the cluster, HOST:PORT; "
    "https://HOST:PORT for TLS by the cluster's authority; unless given, there is none";

struct MetricsDoor {
  std::string address;  // as --metrics
  Digest secret_key = {};
  env::LogSink* log = nullptr;  // outlives the server
  // Both on the door's thread. The token may be empty.
  std::function<bool(const std::string& token)> admits;
  std::function<void(http::Request request, http::Reply reply)> handle;
};

// nullptr without an address. Errors name the address and the way out.
absl::StatusOr<std::unique_ptr<http::Server>> OpenDoor(MetricsDoor door);

bool MayRead(const std::optional<Readers>& readers, const Digest& secret_key,
             const std::string& token);
http::Response MetricsOrNotFound(const http::Head& head, const std::function<std::string()>& text);

// Of a NodeServer or a ClientServer, which outlives the door.
template <class Member>
absl::StatusOr<std::unique_ptr<http::Server>> ServeMetrics(Member& member,
                                                           const std::string& address,
                                                           const ClusterFile& cluster,
                                                           env::LogSink& log) {
  const Digest key = SecretKey(cluster.secret);
  return OpenDoor(
      {address, key, &log,
       [&member, key](const std::string& token) { return MayRead(member.readers(), key, token); },
       [&member](const http::Request& request, http::Reply reply) {
         reply([&member, head = request.head] {
           return MetricsOrNotFound(head, [&member] { return metrics::TextOf(member.Figures()); });
         });
       }});
}

}  // namespace storpool::embed
