// Finds what `disk init` would destroy, by looking at the whole drive and not only at the range.
//
// Invariant: it only reads, and takes no lock on a file or block device: other ranges may be in
// use.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "lib/env/posix/disk_place.h"

namespace storpool::embed {

// Completes "disk PLACE ...": "overlaps disk 7 at /dev/sdb@0M+512M". Empty if the place looks
// unused. Blocks.
absl::StatusOr<std::string> FindExistingData(const env::DiskPlace& place);

}  // namespace storpool::embed
