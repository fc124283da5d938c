#include "lib/embed/disks/offline_disks.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/env/nvme/any_disk.h"

namespace storpool::embed {

OfflineDisks::OfflineDisks(std::string key, std::string if_locked)
    : key_(std::move(key)),
      if_locked_(std::move(if_locked)),
      loop_{reactor_, pool_, [this](const std::function<bool()>& is_done) {
              while (!is_done()) reactor_.Turn(Duration::Seconds(1));
            }} {}

env::Device& OfflineDisks::Decrypted(env::Device& raw, std::unique_ptr<env::SectorCipher> cipher) {
  if (cipher == nullptr) return raw;
  return *decrypted_.emplace_back(
      std::make_unique<env::EncryptedDevice>(raw, std::move(cipher), pool_));
}

absl::StatusOr<offline::OfflineDisk*> OfflineDisks::Open(const std::string& path) {
  auto device = env::nvme::OpenAnyDevice(reactor_, path, {.is_only_read = true});
  if (!device.ok()) return device.status();
  env::Device& raw = *devices_.emplace_back(*std::move(device));
  const auto unlocked = UnlockDisk(reactor_, raw, key_);
  if (!unlocked.ok()) {
    return WithPayloadsOf(
        unlocked.status(),
        absl::Status(unlocked.status().code(),
                     absl::StrCat(path, ": ", unlocked.status().message(),
                                  absl::IsPermissionDenied(unlocked.status()) ? if_locked_ : "")));
  }
  unlocked_ = *unlocked;
  env::DiskCiphers ciphers = unlocked_ ? CiphersOf(unlocked_->key) : env::DiskCiphers();
  auto disk = offline::OfflineDisk::Identify(loop_, Decrypted(raw, std::move(ciphers.disk)), path);
  if (!disk.ok()) return disk.status();
  if (const chunkstore::Superblock& superblock = (*disk)->superblock(); superblock.has_journal()) {
    auto flash =
        env::nvme::OpenAnyDevice(reactor_, superblock.journal.path(), {.is_only_read = true});
    if (flash.ok()) {
      (*disk)->UseJournal(
          &Decrypted(*devices_.emplace_back(*std::move(flash)), std::move(ciphers.journal)));
    } else {
      (*disk)->UseJournal(flash.status());
    }
  }
  return disks_.emplace_back(*std::move(disk)).get();
}

}  // namespace storpool::embed
