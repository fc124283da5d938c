// What a loose disk has of metadata: the ark, and the configs of its chains (design 6.13).
#pragma once

#include "lib/loose/loose_disk.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::loose {

// Of a disk that is recovered.
metadata::DiskSummaries::One SummaryOf(LooseDisk& disk);

}  // namespace storpool::loose
