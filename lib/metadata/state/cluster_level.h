// The level of the cluster (lib/model/cluster_level.h): who may take part, and whether it may be
// raised.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

uint32_t ClusterLevel(const Records& r);
// "node 3", "client 7": known ones, also down, whose programs do not know this level.
std::vector<std::string> WhoLacksLevel(const Records& r, uint32_t level);
absl::Status CheckRaise(const Records& r, const RaiseClusterLevel& c);
// Whether the cluster is at `level` or above.
absl::Status CheckHasLevel(const Records& r, uint32_t level);
// Whether a program may take part that knows levels up to `known`.
absl::Status CheckKnowsLevel(const Records& r, uint32_t known);

}  // namespace storpool::metadata
