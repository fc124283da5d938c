// A metadata daemon without a store, which waits until the cluster needs it. It then does what
// `metadata add` and `metadata join` do. It stands by again if the leader asks it to make way for a
// daemon in another site.
//
// Invariant: the store appears whole or not at all, and FOLDER/retiring is durable before the
// daemon asks for its own removal. So it may be killed at any time.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/env/log_sink.h"
#include "lib/rpc/admin_client.h"
#include "lib/server/config/cluster_file.h"

namespace storpool::server {

// A host's etcd ports follow its metadata port at this distance.
inline constexpr int kEtcdPortOffset = 8;

// Tries the addresses that the host's daemons have learned, then the configured ones.
std::unique_ptr<rpc::AdminClient> ConnectAsMember(const embed::ClusterFile& cluster,
                                                  const std::vector<std::string>& metadata,
                                                  const std::string& state_folder);

struct StandbyOptions {
  std::string folder, listen, host;  // as in MetadataServerOptions
  embed::ClusterFile cluster;
  std::vector<std::string> metadata;  // the configured addresses
  std::string state_folder;           // where the host's other daemons keep the current ones
  env::LogSink* log = nullptr;
  // Waits that long; false if the standby is to end.
  std::function<bool(Duration)> pause;
};

// True once the folder has a store; false if `pause` ended the wait. A restored store is shared.
absl::StatusOr<bool> AwaitMetadataRole(const StandbyOptions& options);

// While the daemon runs. True: stop it, and stand by again. False if `pause` ended the wait.
bool AwaitRetirement(const StandbyOptions& options);

// Until `pause` ends it. `start` returns the running daemon, or an error.
absl::Status RunMetadataWhenNeeded(const StandbyOptions& options, const auto& start) {
  for (;;) {
    const absl::StatusOr<bool> has_role = AwaitMetadataRole(options);
    if (!has_role.value_or(false)) return has_role.status();
    const auto daemon = start();
    if (!daemon.ok() || !AwaitRetirement(options)) return daemon.status();
  }
}

}  // namespace storpool::server
