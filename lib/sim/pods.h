// The storage pods of the Helm chart, all deleted at once. Each stops its node when the shipped
// rule (lib/kubernetes/restart) lets it, and starts it again. Meanwhile metadata is killed, and one
// pod may have failed before.
//
// Invariant: unless volumes have a single copy, pods stop one at a time, and only while no copy of
// their data is missing.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// The cluster must be healthy. Returns when every pod is ready again.
absl::Status RestartPods(Cluster& cluster, uint64_t seed);

}  // namespace storpool::sim
