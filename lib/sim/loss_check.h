// One loss: what metadata says that it would do, and what it then does.
//
// Invariant: the truth comes from guests and nodes, never from metadata.
#pragma once

#include <set>

#include "absl/status/status.h"
#include "lib/base/random.h"
#include "lib/sim/host_cluster.h"
#include "lib/sim/loss_run.h"

namespace storpool::sim {

// The same loss as a request names it, and as it is inflicted.
struct DrawnLoss {
  WhatIfRequest request;
  std::set<size_t> hosts;
  std::set<uint32_t> disks;
  std::set<HostLink> links;
  std::string domain;  // "host h1", "site s1" or "disk" if it is only that
};

DrawnLoss DrawLoss(HostCluster& hosts, Random& random);

// The loss stays. `is_informed`: metadata has had time to learn of all repairs, so it may not raise
// a false alarm either.
absl::Status CheckLoss(HostCluster& hosts, const DrawnLoss& loss, bool is_informed,
                       LossCounts& counts);

}  // namespace storpool::sim
