// The history of metadata that a node's disks have followed (design 6.20). It survives a new
// operating system, and moves with the disks.
//
// Invariant: a disk stores a history before any config of it, and never goes back to a former one.
#pragma once

#include "storpool/v1/history.pb.h"

namespace storpool::node {

class ChainTable;

MetadataHistory HistoryOnDisks(ChainTable& chains);
void KeepHistoryOnDisks(ChainTable& chains, const MetadataHistory& history);

}  // namespace storpool::node
