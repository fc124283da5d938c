// Projects that own the loads' volumes, snapshots and clones by their prefixes.
#pragma once

#include "absl/status/status.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

absl::Status CreateProjects(Cluster& cluster);

// Each name has its owner, and the use that quotas are checked against is that of the records.
// Checks nothing while metadata has no leader, or work in progress.
absl::Status CheckProjects(Cluster& cluster);
// After the faults: no finding reports a broken rule. A clone above a quota is undone, and so is a
// change that would join two projects.
absl::Status CheckProjectRules(Cluster& cluster);

}  // namespace storpool::sim
