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

// Whether the current item of a restore or failback ends as a snapshot.
bool MakesSnapshot(const Slice& slice);

// Makes a volume of the backup's size that holds as much of it as local snapshots have.
absl::StatusOr<BackupJob::Work> PrepareWork(const Slice& slice, const Manifest& manifest,
                                            const std::vector<Copy>& copies);

// Makes it an ordinary volume or snapshot.
VolumeUpdateRequest Publication(const std::string& work, const std::string& name);
// The tags and limits of the volume that was backed up. What `request` sets wins.
void AddSettings(const BackupInfo& info, const VolumeCreateRequest& request,
                 VolumeUpdateRequest& update);

}  // namespace storpool::backup
