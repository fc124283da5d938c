// One fault that lasts, in an otherwise healthy cluster under load. Among the overlapping faults of
// the nemesis some daemon is nearly always down, which excuses any wait and keeps `status` from
// saying "healthy". An incident has no such cover.
#pragma once

#include "absl/status/status.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

enum class Incident {
  kLinkFails,        // with errors, between a node and one other host
  kNodeUnreachable,  // the same for all its data links
  kClientUnreachable,
  kDriveHangs,
  kNodeDies,        // while etcd, if there is one, is slow
  kClientRestarts,  // with many volumes, which stay attached afterwards
  kCount,
};

// Starts the fault, lets it last and heals the cluster. Fails if I/O stalled for more than 8 s
// while a good copy could be reached.
absl::Status RunIncident(Cluster& cluster, Incident incident);

// A node, the client or a metadata daemon is frozen or down for longer than every timeout and
// lease. Heals the cluster afterwards.
void RunLongOutage(Cluster& cluster);

}  // namespace storpool::sim
