// Finds the signatures of other programs on a drive. For drive_contents.cc.
//
// Invariant: a guest's data inside an intact disk or journal never counts as foreign.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "lib/embed/disks/occupant_search.h"

namespace storpool::embed::occupant_search {

// Whether it begins before that offset, and is not known to reach it.
bool MayEndBefore(const Occupant& one, uint64_t at);

// Both need the occupants in `contents`, and describe what they find in its `foreign`.
// At the ends of the range. An occupant that may end before it counts as foreign data instead.
absl::Status FindForeignDataInside(const Drive& drive, Extent range, DriveContents& contents);
// What the drive holds as a whole.
absl::Status FindForeignDataAround(const Drive& drive, DriveContents& contents);

// Empty if there is none.
absl::StatusOr<std::string> SignatureInFirstBlock(const Drive& drive);

}  // namespace storpool::embed::occupant_search
