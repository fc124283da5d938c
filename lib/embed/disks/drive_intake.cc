#include "lib/embed/disks/drive_intake.h"

#include "lib/embed/disks/disk_encryption.h"
#include "lib/env/posix/posix_entropy.h"

namespace storpool::embed {

DriveAction ActionForOwnDisk(const std::optional<chunkstore::KeyHeader>& keys,
                             const std::string& key, const std::string& recovery_key,
                             bool replaces_recovery_key) {
  if (!keys) return DriveAction::kKeep;
  if (!OpensDisk(*keys, key)) {
    return OpensDisk(*keys, recovery_key) ? DriveAction::kSetKey : DriveAction::kKeepLocked;
  }
  const bool has_it =
      replaces_recovery_key ? OpensDisk(*keys, recovery_key) : keys->has_recovery_slot();
  return has_it || recovery_key.empty() ? DriveAction::kKeep : DriveAction::kSetRecoveryKey;
}

absl::Status TakeInDrive(DriveAction action, const DiskInitOptions& options) {
  env::PosixEntropy entropy;
  if (action == DriveAction::kSetKey) {
    return ChangeDiskKey(options.path, options.recovery_key, FirstKeySource(options.key),
                         chunkstore::KeySlot::kNode, entropy);
  }
  if (action == DriveAction::kSetRecoveryKey) {
    return ChangeDiskKey(options.path, options.key, options.recovery_key,
                         chunkstore::KeySlot::kRecovery, entropy);
  }
  return action == DriveAction::kFormat ? InitDisk(options, entropy).status() : absl::OkStatus();
}

}  // namespace storpool::embed
