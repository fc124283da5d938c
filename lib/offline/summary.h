// What an offline disk has of metadata: the metadata copy, and the configs of its chains
// (design 6.13).
#pragma once

#include "lib/offline/offline_disk.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::offline {

// Of a disk that is recovered.
metadata::DiskSummaries::One SummaryOf(OfflineDisk& disk);

}  // namespace storpool::offline
