// The place that an unfinished move has left, and the way back to it (design 9.14). A cancelled
// move is another move, whose lineage ends up with the source as its parent.
//
// Invariant: nothing ever writes the source again, so a volume's latest lineage has its latest
// data.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// None if the volume has no unfinished move, or the feature level keeps no sources.
std::optional<MoveSource> SourceOfMove(const Records& r, const Volume& volume);
// Where a volume goes back to if its latest writes are given up: the newest lineage before its own
// whose disks, and those of all parents as far as `source`, are there. Else `source`.
MoveSource LastIntactPlace(const Records& r, const Volume& volume, const MoveSource& source);
// Whether a place that the volume has reached in its move is down or lost, and its source is not.
bool IsSavedByDiscard(const Records& r, const Volume& volume);
// Whether a move to this table only has to copy what has changed since the volume left it.
bool IsReturn(const Records& r, const Volume& volume, uint32_t table);
// Makes `ancestor` the line's parent, in place of those in between. False: it is no ancestor.
bool SkipTo(const Records& r, uint64_t ancestor, Line& line);
// Shows the source as a transient snapshot, since the volume is going to keep it.
void KeepSource(Records& r, const Volume& volume, const MoveSource& source);

}  // namespace storpool::metadata
