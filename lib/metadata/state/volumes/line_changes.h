// How lines of layers begin and grow (design 4.7, 9.4). What goes is in collecting.h.
//
// Invariant: every change of a line is a new version of it.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

uint32_t BumpLine(Records& r, uint64_t lineage, Outcome& out);  // the new line version
void NewLine(Records& r, Line line, uint64_t size_bytes, Outcome& out);
void BeginLine(Records& r, Line line, Volume& volume, Outcome& out);
void EraseLine(Records& r, uint64_t lineage, Outcome& out);

absl::Status SetParent(const Records& r, Line& line, const Volume& parent);
void StartFill(Records& r, const Volume& volume);
// Its volume was frozen after the fill and then deleted, so the fill cannot run again. From feature
// level 6 it is erased where fills begin anew.
bool HasLostVolume(const Records& r, const FillRecord& fill);
// Before a complete fill begins anew: all layers of the line read its foreign parent again.
void UnmarkFilled(Records& r, uint64_t lineage, Outcome& out);
// Of a line that has just begun: at the end of a long row of clones it frees itself (design 9.4).
void FillIfFarFromBase(Records& r, const Volume& volume);

// Fails as long as the volume can get no other layer.
absl::Status CheckRoomForLayer(const Records& r, const Volume& volume);
uint32_t AddLayer(Records& r, const Volume& volume, uint64_t size_bytes, Outcome& out);  // its id

}  // namespace storpool::metadata
