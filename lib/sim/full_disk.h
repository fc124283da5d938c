// A disk whose free space other volumes have taken for a while (DiskState::is_full). Filling a
// simulated disk with data would take longer than the rest of a run.
//
// Invariant: it only denies what a full store would deny. Space that was reserved stays reserved.
#pragma once

#include "lib/node/node.h"
#include "lib/sim/site.h"

namespace storpool::sim {

// Opens stores with `inner`. `site` outlives them.
node::OpenStore OpenSometimesFull(Site& site, node::OpenStore inner);

}  // namespace storpool::sim
