// A drive that does not survive the restart of its node, and is replaced by an empty one.
//
// Invariants: it draws from a random stream of its own. At most one disk of a run dies, and only
// while another serving mirror has every acknowledged write.
#pragma once

#include <cstdint>

#include "lib/base/random.h"
#include "lib/sim/checkers.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// A formatted drive with an empty store. Lets virtual time pass.
env::MemoryDisk SpareDrive(Cluster& cluster, const SimNode::DiskHere& replaces, StoreId store);

class DiskDeath {
 public:
  DiskDeath(Cluster& cluster, Watch& watch, uint64_t seed);

  // Called every few milliseconds while there are faults.
  void Look();

 private:
  Cluster& cluster_;
  Watch& watch_;
  Random random_;
  SimNode& node_;
  env::MemoryDisk spare_;
  Instant earliest_;
  bool happened_ = false;
};

}  // namespace storpool::sim
