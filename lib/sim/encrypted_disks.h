// Encrypted disks in the virtual world, and the key server that unlocks them.
//
// The cipher only scrambles, which is enough to make a disk unreadable without it.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "lib/env/encrypted_device.h"
#include "lib/node/node.h"
#include "lib/sim/site.h"

namespace storpool::sim {

inline constexpr char kKeyServerIsDown[] = "the key server is down";

// Leaves the key headers of an encrypted disk as they are just after it was enlarged.
void UnderstateSize(env::MemoryDisk& disk);
// Whether an intact key header gives less than the disk's size.
bool IsSizeUnderstated(const env::MemoryDisk& disk);

// A disk or journal as its store sees it, for those who format or check it.
class UnlockedDevice {
 public:
  UnlockedDevice(env::Reactor& reactor, BufferPool& pool, env::MemoryDisk& medium,
                 bool is_encrypted);
  env::Device& raw() { return raw_; }
  env::Device& get() { return decrypted_ ? *decrypted_ : raw(); }

 private:
  env::MemoryDevice raw_;
  std::optional<env::EncryptedDevice> decrypted_;
};

// Gives keys while Site::key_server_is_up.
class KeyServerBay final : public node::DriveBay {
 public:
  // Returns none if there is no such drive.
  using FindDrive = std::function<std::optional<node::NodeDisk>(const std::string& path)>;

  KeyServerBay(Site& site, env::Reactor& reactor, FindDrive find)
      : site_(site), reactor_(reactor), find_(std::move(find)) {}

  void Open(const std::string& path, absl::AnyInvocable<void(node::NodeDisk)> done) override;
  void Release(env::Device&) override {}
  void Locate(env::Device& device, bool on, absl::AnyInvocable<void(absl::Status)> done) override;
  void Unlock(env::Device& device, const chunkstore::KeyArea& keys,
              absl::AnyInvocable<void(absl::StatusOr<env::DiskCiphers>)> done) override;

 private:
  Site& site_;
  env::Reactor& reactor_;
  const FindDrive find_;
  std::deque<env::Timer> answers_;
};

}  // namespace storpool::sim
