// The order within the rows of a new table: private to placement.
//
// Invariant: each row keeps its disks, and each disk stands only where its groups allow it.
#pragma once

#include <vector>

#include "lib/placement/policy.h"
#include "lib/placement/spread.h"

namespace storpool::placement {

// Where all positions have one group, a disk then stands in none of them more than once more often
// than in another. All rows are of one length.
void OrderRows(const Spread& spread, std::vector<Row>& rows);

}  // namespace storpool::placement
