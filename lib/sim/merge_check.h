// Whether merges come to an end (design 9.15).
#pragma once

#include "absl/status/status.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// Waits until none runs or is due, by measurements of its own, and no row of parents is too long.
// Nothing may be written or deleted meanwhile.
absl::Status AwaitMerges(Cluster& cluster, Duration limit);

}  // namespace storpool::sim
