// What the id and the order of a backup say. Pure.
//
// Invariant: `order` is the number of the backup's snapshot plus its branch in the top 16 bits, and
// the id ends with it. A cluster begins a new branch when it finds that a copy of it has written to
// the location, because the copy numbers its snapshots in the same way.
#pragma once

#include <cstdint>
#include <string>

#include "storpool/v1/backups.pb.h"

namespace storpool::backup {

// The number at the end of the id of a volume, snapshot or backup; 0 if it is malformed.
uint64_t NumberOfGlobalId(const std::string& global_id);

inline constexpr int kBranchShift = 48;
inline uint32_t BranchOf(uint64_t order) { return static_cast<uint32_t>(order >> kBranchShift); }
inline uint64_t SnapshotNumberOf(uint64_t order) { return order % (uint64_t{1} << kBranchShift); }
// From the id of a snapshot or of its backup.
std::string BackupIdOf(const std::string& id, uint32_t branch);
inline std::string SnapshotIdOf(const std::string& id) { return BackupIdOf(id, 0); }

// Each restore of metadata raises its version and the numbers of new volumes by this much.
inline constexpr uint64_t kRestoreJump = uint64_t{1} << 32;
inline uint64_t RestoresBefore(uint64_t version_or_id) { return version_or_id / kRestoreJump; }

// The cluster's uuid in a series.
std::string ClusterOf(const std::string& series);
// Another id of the backup, which differs between clusters of the same name.
std::string UniqueIdOf(const BackupInfo& info);
// In either form.
bool HasId(const BackupInfo& info, const std::string& id);

}  // namespace storpool::backup
