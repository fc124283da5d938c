// Which volumes a schedule applies to, and what its retention keeps. Pure.
//
// Invariant: retention counts what exists and never reads a clock, so neither a wrong clock nor a
// long pause deletes the last snapshot or backup.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::backup {

absl::Status ValidateSchedule(const BackupSchedule& schedule);

// `volume` must have the current name of its template.
bool Selects(const BackupSchedule& schedule, const Volume& volume);
// Of a volume that it selects: whether only tags that the volume's project has set do that.
bool IsEnrolledByProject(const BackupSchedule& schedule, const Volume& volume);
// Volumes with the same key are snapshotted at one instant.
std::string GroupKeyOf(const Volume& volume);
// The start of the interval that `now_seconds` lies in. A schedule runs once in each.
int64_t SlotOf(const BackupSchedule& schedule, int64_t now_seconds);

// For each of `times`, which are in the order of creation, whether it is kept.
std::vector<bool> Retained(const BackupRetention& retention, const std::vector<int64_t>& times);

}  // namespace storpool::backup
