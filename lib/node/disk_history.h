// The history of metadata that a node's disks have followed (design 6.20). It survives a new
// operating system, and moves with the disks.
//
// Invariant: a disk stores a history before any config of it, and never goes back to a former one.
#pragma once

#include "storpool/v1/control.pb.h"

namespace storpool::node {

class ChainTable;

// Says which histories the disks have followed, and with `layers` what they have left of lineages.
void DescribeHistories(ChainTable& chains, bool layers, Register& hello);
// Whether it is an order that metadata gives only outside restore mode, and that a disk stores.
bool ChangesDisks(const FromMetadata& message);
void KeepHistoryOnDisks(ChainTable& chains, const MetadataHistory& history);

}  // namespace storpool::node
