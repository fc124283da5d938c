// Makes a drive ready for its node, for setup, appliances and pods alike. Blocks.
//
// Invariant: only kFormat touches data, and InitDisk judges the drive again before it does.
#pragma once

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "lib/chunkstore/format/key_header.h"
#include "lib/embed/disks/disk_init.h"

namespace storpool::embed {

enum class DriveAction : uint8_t {
  kFormat,
  kKeep,
  kKeepLocked,  // neither key opens it
  kSetKey,      // the recovery key authorizes that
  kSetRecoveryKey,
};

// For a disk that keeps its data. A recovery key that it has stays, unless `replaces_recovery_key`.
DriveAction ActionForOwnDisk(const std::optional<chunkstore::KeyHeader>& keys,
                             const std::string& key, const std::string& recovery_key,
                             bool replaces_recovery_key);
absl::Status TakeInDrive(DriveAction action, const DiskInitOptions& options);

}  // namespace storpool::embed
