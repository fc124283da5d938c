// The trash: deleted volumes that can still be undeleted.
//
// Invariants: a volume in the trash keeps its record and its line, so its data is replicated and
// counted like any other. It is marked as deleted, so no name refers to it, and it has no
// attachment. After a metadata restore it is held: the lost history may have undeleted it.
#pragma once

#include <cstdint>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

void MoveToTrash(Records& r, Volume volume, const TrashEntry& entry);

// The volume loses its name if another one has it by now.
void TakeFromTrash(Records& r, Volume volume);

// Deletes a volume permanently, whether it is in the trash or not.
void EraseVolume(Records& r, uint64_t id, Outcome& out);

}  // namespace storpool::metadata
