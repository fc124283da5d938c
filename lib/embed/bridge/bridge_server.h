// The bridge on a thread of its own, with a leased client and the real object stores: what
// storpool_bridge runs.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "lib/embed/client_server.h"

namespace storpool::backup {

class BridgeServer {
 public:
  // `client` says how to reach the cluster; its id, name and front ends are set here. `locations`
  // is the directory of the locations' files. It waits for metadata in the background.
  static absl::StatusOr<std::unique_ptr<BridgeServer>> Start(embed::ClientServerOptions client,
                                                             const std::string& locations);
  // Waits for the current request, which may take a minute.
  virtual ~BridgeServer() = default;

  // Returns whether it has stopped within `time`. If not, the process may simply exit.
  virtual bool Stop(Duration time) = 0;
};

}  // namespace storpool::backup
