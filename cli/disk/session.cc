#include "cli/disk/session.h"

#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"
#include "lib/env/nvme/any_disk.h"

namespace storpool::cli {

DiskSession::DiskSession(bool prints_json, std::string key)
    : prints_json_(prints_json),
      key_(std::move(key)),
      loop_{reactor_, pool_, [this](const std::function<bool()>& is_done) {
              while (!is_done()) reactor_.Turn(Duration::Seconds(1));
            }} {}

env::Device& DiskSession::Decrypted(env::Device& raw, std::unique_ptr<env::SectorCipher> cipher) {
  if (cipher == nullptr) return raw;
  return *decrypted_.emplace_back(
      std::make_unique<env::EncryptedDevice>(raw, std::move(cipher), pool_));
}

absl::StatusOr<offline::OfflineDisk*> DiskSession::Open(const std::string& path) {
  auto device = env::nvme::OpenAnyDevice(reactor_, path, {.is_only_read = true});
  if (!device.ok()) return device.status();
  env::Device& raw = *devices_.emplace_back(*std::move(device));
  const auto unlocked = embed::UnlockDisk(reactor_, raw, key_);
  if (!unlocked.ok()) {
    const bool is_locked = absl::IsPermissionDenied(unlocked.status());
    return absl::Status(unlocked.status().code(),
                        absl::StrCat(path, ": ", unlocked.status().message(),
                                     is_locked ? "; --key=SOURCE names a key" : ""));
  }
  unlocked_ = *unlocked;
  env::DiskCiphers ciphers = unlocked_ ? embed::CiphersOf(unlocked_->key) : env::DiskCiphers();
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

std::vector<offline::OfflineDisk*> DiskSession::RecoverAll(const std::vector<std::string>& paths) {
  std::vector<offline::OfflineDisk*> disks;
  for (const std::string& path : paths) {
    const absl::StatusOr<offline::OfflineDisk*> disk = Open(path);
    const absl::Status status = disk.ok() ? (*disk)->Recover() : disk.status();
    if (status.ok()) {
      disks.push_back(*disk);
    } else {
      Complain(absl::UnknownError(absl::StrCat(path, " is left out: ", status.message())));
    }
  }
  return disks;
}

offline::Progress DiskSession::ProgressOf(const std::string& what) {
  const bool is_terminal = isatty(STDERR_FILENO) == 1;
  const Duration every = is_terminal ? Duration::Millis(250) : Duration::Seconds(10);
  return [this, what, is_terminal, every, next = reactor_.Now() + every](uint64_t done,
                                                                         uint64_t all) mutable {
    if (reactor_.Now() < next) return;
    next = reactor_.Now() + every;
    ClearProgress();
    std::cerr << what << ": " << FormatSize(done) << " of " << FormatSize(std::max(done, all))
              << (is_terminal ? "" : "\n") << std::flush;
    shows_progress_ = is_terminal;
  };
}

void DiskSession::ClearProgress() {
  if (std::exchange(shows_progress_, false)) std::cerr << "\r\033[K" << std::flush;
}

void DiskSession::Print(const json::Json& data, const std::string& text) {
  ClearProgress();
  std::cout << (prints_json_ ? json::JsonText(data) + "\n" : text);
}

DiskExit DiskSession::Complain(const absl::Status& why, DiskExit code) {
  ClearProgress();
  std::cerr << "storpool_disk: " << why.message() << "\n";
  return code;
}

}  // namespace storpool::cli
