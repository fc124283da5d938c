// Which changes a failback applies, and the step that applies them.
//
// Invariants: it changes only the volume that had the name when the job was created, and only if
// nobody has attached it since. Changes that were applied before, or are of an earlier failover or
// another volume, need `force`. So do changes that are not the latest that the repository knows of:
// one predicate decides that when they are chosen, at each start of the task, and before the
// revert.
#pragma once

#include "lib/backup/bridge/failback_tag.h"
#include "lib/backup/bridge/task.h"

namespace storpool::backup {

// kAborted if it is attached, or has been since the job was created.
absl::Status CheckUnused(Cluster& cluster, const Volume& volume, const BackupJob::Target& target);

// Checks all volumes, and adds the job's items. One without `volume_id` is for a new volume.
absl::Status ResolveFailBack(const Slice& slice);

// For a job that has items. Returns false if it has removed them, because they are outdated.
absl::StatusOr<bool> ConfirmFailBack(const Slice& slice);

// Once all items are downloaded: keeps what each volume holds in a snapshot, and reverts it.
// Returns false if it has set the job back to choosing, or to an item whose download is gone.
absl::StatusOr<bool> ApplyFailBack(const Slice& slice);

}  // namespace storpool::backup
