// What a policy would yield on empty disks, before and after nodes are lost. A pure function over
// the placement that metadata runs: even.h for the new table, plan.h for the rebuild.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/placement/policy.h"

namespace storpool::placement {

struct Forecast {
  std::vector<Row> survivors;   // of each chain, right after the loss
  std::vector<Row> rebuilt;     // a chain that cannot be rebuilt keeps its lost disks
  uint64_t capacity_bytes = 0;  // of volume data, when the first disk is full after the rebuild
  absl::Status obstacle;        // why some chains cannot be rebuilt
};

// kResourceExhausted if the policy does not fit even with all nodes.
absl::StatusOr<Forecast> ForecastTable(std::vector<Disk> disks, const Policy& policy,
                                       const std::set<NodeId>& lost_nodes);

}  // namespace storpool::placement
