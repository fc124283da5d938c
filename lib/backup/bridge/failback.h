// Which changes a failback applies, and the step that applies them.
//
// Invariants: it changes only the volume that had the name when the job was created, and only if
// nobody has attached it since. Changes that were applied before, or are of an earlier failover or
// another volume, need `force`.
#pragma once

#include "lib/backup/bridge/task.h"

namespace storpool::backup {

// Checks all volumes, and adds the job's items. One without `volume_id` is for a new volume.
absl::Status ResolveFailBack(const Slice& slice);

// Once all items are downloaded: keeps what each volume holds in a snapshot, and reverts it.
// Returns false if it has set the job back to an item whose download is gone.
absl::StatusOr<bool> ApplyFailBack(const Slice& slice);

}  // namespace storpool::backup
