// A cipher for disks: it keeps the length, and a unit's number is its tweak.
//
// Contract: each aligned 16 bytes of a unit decrypt independently of the others, so a torn write
// still reads as a mix of old and new sectors. One thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

namespace storpool::env {

class SectorCipher {
 public:
  static constexpr size_t kUnitBytes = 4096;

  virtual ~SectorCipher() = default;
  // Whole units with consecutive numbers. `to` is as long as `from`, and may be the same memory.
  virtual void Encrypt(uint64_t first_unit, std::span<const uint8_t> from, uint8_t* to) = 0;
  virtual void Decrypt(uint64_t first_unit, std::span<const uint8_t> from, uint8_t* to) = 0;
};

// Both follow from the disk's key.
struct DiskCiphers {
  std::unique_ptr<SectorCipher> disk, journal;
};

}  // namespace storpool::env
