// Restore mode: lines that the disks know better than metadata (design 6.16).
//
// Invariant: the newest reported version of a line replaces metadata's own. A volume or snapshot is
// erased only if that version no longer has its data.
#pragma once

#include <cstdint>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Whether a reported line is newer than all that is known or was reported of its lineage.
bool IsNewerLine(const Records& r, const Line& found);
// After every node has reported. Lines that lack their table or parent stay in `lost_lines`.
void TakeFoundLines(Records& r, Outcome& out);
// Detaches a volume or snapshot that was deleted in the lost history, also from templates.
void ReleaseDeleted(Records& r, uint64_t id, Outcome& out);
// Continues the copy from its parent that the volume had begun by itself.
void ResumeFill(Records& r, const Volume& volume);
// Whether the layer is what a volume held when it moved to another table.
bool IsSourceOfMove(const Records& r, uint64_t lineage, uint32_t layer);

}  // namespace storpool::metadata
