// A cluster with a history, for feature tests and random runs: some faults show only after a
// restart or a rebuild. tests/integration/aging.py takes real daemons through the same steps.
//
// Invariant: names, disk ids, settings and the contents of volumes end up as in a fresh cluster.
#pragma once

#include "absl/status/status.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// In place of Cluster::SetUp, for two nodes or more. While a scratch volume is written and checked,
// the template's replication changes and changes back, every daemon restarts, a disk is replaced by
// an empty one, and metadata gets a new leader. Then the scratch volume's space is reclaimed.
absl::Status SetUpAged(Cluster& cluster);

}  // namespace storpool::sim
