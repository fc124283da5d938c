// Metadata over gRPC, for the controller. Any thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "lib/csi/cluster.h"
#include "lib/rpc/key.h"

namespace storpool::csi {

// `addresses` is asked before each call. Its first answer must not be empty; a later empty one is
// ignored.
std::unique_ptr<Cluster> MakeRemoteCluster(std::function<std::vector<std::string>()> addresses,
                                           const rpc::Key& key);

}  // namespace storpool::csi
