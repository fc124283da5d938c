// The volume that a download writes.
//
// Invariant: it has a random name, which changes before it is used for another backup, and every
// command addresses it by that name. So a bridge that was paused and replaced can at most repeat
// what its successor writes.
#pragma once

#include <string>
#include <vector>

#include "lib/backup/bridge/copies.h"
#include "lib/backup/bridge/task.h"

namespace storpool::backup {

// Makes a volume of the backup's size that holds as much of it as local snapshots have.
absl::StatusOr<BackupJob::Work> PrepareWork(const Slice& slice, const Manifest& manifest,
                                            const std::vector<Copy>& copies);

}  // namespace storpool::backup
