// Finds out, before a node opens its disks, whether the feature level allows several reactors.
#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/embed/cluster_file.h"
#include "lib/rpc/key.h"

namespace storpool::embed {

// Asks metadata. If that does not answer, as when a whole site starts, the format of `disks` may
// prove the level. The error says why not, and the remedy. Blocks for a few seconds at most.
absl::Status CheckLevelForReactors(const ClusterFile& cluster,
                                   const std::vector<std::string>& metadata, const rpc::Key& key,
                                   const std::vector<std::string>& disks,
                                   const std::string& disk_key);

}  // namespace storpool::embed
