// Opens the disks of a node that does not run, with their keys and journals, for reading only.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/embed/disks/disk_encryption.h"
#include "lib/env/encrypted_device.h"
#include "lib/env/posix/real_device.h"
#include "lib/offline/offline_disk.h"

namespace storpool::embed {

class OfflineDisks {
 public:
  // `key`: the sources of keys for encrypted disks. `if_locked` is added to that error.
  explicit OfflineDisks(std::string key, std::string if_locked = "");

  env::PosixReactor& reactor() { return reactor_; }
  const std::string& key() const { return key_; }
  // Of the disk that was opened last; none if that is not encrypted.
  const std::optional<UnlockedDisk>& unlocked() const { return unlocked_; }
  const offline::Loop& loop() const { return loop_; }
  // It lives as long as this object. Errors name the path; kPermissionDenied: it is locked.
  absl::StatusOr<offline::OfflineDisk*> Open(const std::string& path);

 private:
  env::Device& Decrypted(env::Device& raw, std::unique_ptr<env::SectorCipher> cipher);

  const std::string key_, if_locked_;
  std::optional<UnlockedDisk> unlocked_;
  env::PosixReactor reactor_;
  BufferPool pool_;
  const offline::Loop loop_;
  std::vector<std::unique_ptr<env::RealDevice>> devices_;
  std::vector<std::unique_ptr<env::EncryptedDevice>> decrypted_;
  std::vector<std::unique_ptr<offline::OfflineDisk>> disks_;
};

}  // namespace storpool::embed
