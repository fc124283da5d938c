// One part of an otherwise healthy cluster stalls again and again, in a random rhythm.
//
// Checks: once a guest has waited over a second in three periods of a minute under one metadata
// leader, a finding names that part; no finding about stalls ever names another; and the findings
// end by themselves. The waits come from the loads, never from what was reported to metadata.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "lib/base/random.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

enum class StallCause : uint8_t {
  kNode,
  kReactor,     // one of a node
  kPausedNode,  // with its clock; needs ClusterOptions::guests
  kNodeNetwork,
  kDisk,
  kJournal,  // needs ClusterOptions::journal_bytes
  kNodeLink,
  kLateNodeLink,
  kClientLink,
  kClient,
  kClientNetwork,
  kCount,
};

// One that this cluster allows.
StallCause DrawStallCause(const Cluster& cluster, Random& random);

// The loads must run. Leaves the cluster healthy, and counts its work if guests have waited.
absl::Status RunRecurringStalls(Cluster& cluster, StallCause cause, Random& random);

}  // namespace storpool::sim
