// Rows for a table whose groups have enough nodes, but fewer fault sets than copies: private to
// placement. Such rows keep one copy per node, and use as many fault sets as there are.
//
// Invariant: a row changes only to a strictly better one, so the result of a result is itself.
#pragma once

#include "lib/placement/plan.h"
#include "lib/placement/spread.h"

namespace storpool::placement {

// Disks that are out count too: the outage of a rack must not fill the other racks.
bool HasTooFewFaultSets(const Spread& spread, uint32_t replication);

// Replaces the disks of `chain.wanted` that cannot stay, or that share a node or fault set without
// need. `spread` must not include the chain.
Row BestWithFewFaultSets(const Spread& spread, const Chain& chain);

}  // namespace storpool::placement
