// Metadata over gRPC, for the controller. Any thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "lib/csi/cluster.h"
#include "lib/rpc/key.h"

namespace storpool::csi {

std::unique_ptr<Cluster> MakeRemoteCluster(const std::vector<std::string>& addresses,
                                           const rpc::Key& key);

}  // namespace storpool::csi
