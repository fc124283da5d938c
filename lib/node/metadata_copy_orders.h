// Follows metadata's orders for the copy of its state on the node's disks, from feature level 6 on
// (design 6.13). Metadata chooses the disks and all that is written.
//
// Invariant: an order is answered when its effect is durable, and only by the reactor of its disk.
#pragma once

#include "storpool/v1/control.pb.h"

namespace storpool::node {

class ChainTable;
class DiskHost;
class Reports;

StoredMetadataCopy StoredCopyOf(DiskHost& disk);
void FollowCopyOrder(const MetadataCopyOrder& order, const ChainTable& chains, Reports& reports);

}  // namespace storpool::node
