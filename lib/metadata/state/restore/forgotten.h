// Forgotten volumes and snapshots: found on the disks in restore mode, not yet adopted
// (design 6.17).
//
// Invariants, outside restore mode: each has a line, a layer and an id that no other volume has. It
// keeps its layers from being collected, as an ordinary one does, but reserves no name.
#pragma once

#include <set>
#include <vector>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// At the end of restore mode: every layer that is a volume or snapshot without a record gets one.
// `internal` is what InternalLayers has returned before the lines of the nodes were taken over.
void RecordForgotten(Records& r, const std::set<Records::Pair>& internal, Outcome& out);
// Sealed layers that are known to be no snapshots, such as the sources of moves. Empty below
// feature level 6, where only their place tells, although a merge or a move back can change that.
std::set<Records::Pair> InternalLayers(const Records& r);
// Includes lines that could not be taken over, with the reason.
std::vector<ForgottenListAnswer::One> ListForgotten(const Records& r);

}  // namespace storpool::metadata
