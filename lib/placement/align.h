// Gives the mirrors of a chain the same reactor index on all their nodes, where possible. A reactor
// then exchanges writes with one reactor of each other node, which keeps its batches large.
//
// Invariant: disks trade places only within one node and one position of the rows. So every disk
// keeps its number of heads, middles and tails, and every row its nodes and placement groups.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "lib/placement/policy.h"

namespace storpool::placement {

struct DiskReactor {
  NodeId node;
  uint32_t reactor = 0;
};

// `disks` has all disks of `rows`. Changes nothing if every node has one reactor.
void AlignReactors(const std::map<DiskId, DiskReactor>& disks, std::vector<Row>& rows);

}  // namespace storpool::placement
