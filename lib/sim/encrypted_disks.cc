#include "lib/sim/encrypted_disks.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

namespace storpool::sim {
namespace {

constexpr uint64_t kKeyMillisMax = 500;

class Scrambler final : public env::SectorCipher {
 public:
  void Encrypt(uint64_t first_unit, std::span<const uint8_t> from, uint8_t* to) override {
    for (size_t at = 0; at < from.size(); at += sizeof(uint64_t)) {
      uint64_t word = 0;
      std::memcpy(&word, from.data() + at, sizeof word);
      word ^= (first_unit + at / kUnitBytes + 1) * 0x9e3779b97f4a7c15;
      std::memcpy(to + at, &word, sizeof word);
    }
  }
  void Decrypt(uint64_t first_unit, std::span<const uint8_t> from, uint8_t* to) override {
    Encrypt(first_unit, from, to);
  }
};

}  // namespace

void UnderstateSize(env::MemoryDisk& disk) {
  std::array<uint8_t, chunkstore::kSuperblockBytes> block;
  for (const uint64_t at : chunkstore::kKeyHeaderOffsets) {
    disk.Read(at, block);
    absl::StatusOr<chunkstore::KeyHeader> header = chunkstore::DecodeKeyHeader(block);
    if (!header.ok()) continue;
    header->size_bytes = disk.info().size_bytes / 2;
    chunkstore::EncodeKeyHeader(*header, block);
    disk.Write(at, block);
  }
}

bool IsSizeUnderstated(const env::MemoryDisk& disk) {
  std::array<uint8_t, chunkstore::kSuperblockBytes> block;
  return std::ranges::any_of(chunkstore::kKeyHeaderOffsets, [&](uint64_t at) {
    disk.Read(at, block);
    const absl::StatusOr<chunkstore::KeyHeader> header = chunkstore::DecodeKeyHeader(block);
    return header.ok() && header->size_bytes < disk.info().size_bytes;
  });
}

UnlockedDevice::UnlockedDevice(env::Reactor& reactor, BufferPool& pool, env::MemoryDisk& medium,
                               bool is_encrypted)
    : raw_(reactor, &medium) {
  if (is_encrypted) decrypted_.emplace(raw_, std::make_unique<Scrambler>(), pool);
}

void KeyServerBay::Open(const std::string& path, absl::AnyInvocable<void(node::NodeDisk)> done) {
  node::NodeDisk drive = find_(path).value_or(node::NodeDisk{
      .name = path, .device_class = "", .missing = absl::NotFoundError("no such drive")});
  reactor_.Post([drive = std::move(drive), done = std::move(done)]() mutable { done(drive); });
}

void KeyServerBay::Locate(env::Device&, bool, absl::AnyInvocable<void(absl::Status)> done) {
  reactor_.Post([done = std::move(done)]() mutable { done(absl::UnimplementedError("no light")); });
}

void KeyServerBay::Unlock(env::Device& device, const chunkstore::KeyArea& keys,
                          absl::AnyInvocable<void(absl::StatusOr<env::DiskCiphers>)> done) {
  site_.work[Feature::kGrownDisks] += keys.header().size_bytes < device.info().size_bytes;
  const DiskId disk(static_cast<uint16_t>(keys.header().disk));
  auto answer = [&site = site_, disk, done = std::move(done)]() mutable {
    if (site.disks[disk].key_is_lost) return done(absl::PermissionDeniedError("no key fits"));
    if (site.key_server_is_up) {
      ++site.work[Feature::kEncryption];
      return done(env::DiskCiphers{std::make_unique<Scrambler>(), std::make_unique<Scrambler>()});
    }
    ++site.work[Feature::kKeyServerOutages];
    done(absl::UnavailableError(kKeyServerIsDown));
  };
  answers_.emplace_back(reactor_, std::move(answer))
      .StartIn(Duration::Millis(static_cast<int64_t>(site_.world.random().Below(kKeyMillisMax))));
}

}  // namespace storpool::sim
