// What an offline disk has of metadata: the metadata copy, and the configs of its chains
// (design 6.13).
#pragma once

#include "lib/offline/offline_disk.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::offline {

// Of a disk that is recovered. Of the copies from feature level 6 on, `all` keeps the bytes of the
// best one that can be read.
void AddSummary(OfflineDisk& disk, metadata::DiskSummaries& all);

}  // namespace storpool::offline
