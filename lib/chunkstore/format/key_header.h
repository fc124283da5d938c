// The header of an encrypted disk: docs/internals/disk-format.md section 12. It is the only
// plaintext there, and stands twice in the key area.
//
// Invariants: it begins with a superblock that every release without encryption refuses. All that a
// key change alters is in one sector, so a torn copy is old or new.
#pragma once

#include <array>
#include <cstdint>
#include <span>

#include "absl/status/statusor.h"
#include "lib/chunkstore/format/superblock.h"

namespace storpool::chunkstore {

inline constexpr uint64_t kKeyHeaderOffsets[] = {0, 1u << 20};

enum class KeySlot : uint8_t { kNode, kRecovery };

struct KeyHeader {
  // The disk key, sealed with a key-encryption key; zeroes if the slot is empty.
  using SealedKey = std::array<uint8_t, 92>;

  std::array<uint8_t, 16> cluster = {};
  uint16_t disk = 0;
  uint64_t store = 0;
  uint64_t size_bytes = 0;              // of the device; releases up to 0.2.0 do not raise it
  uint64_t generation = 1;              // rises with each key change
  std::array<SealedKey, 2> slots = {};  // by KeySlot
  // The public half of the recovery key; zeroes if it is not known.
  std::array<uint8_t, 32> recovery_key = {};
  // That of a key pair which was made to seal the recovery slot with `recovery_key` alone; zeroes
  // if the recovery key itself has sealed it.
  std::array<uint8_t, 32> one_time_key = {};

  bool has_recovery_slot() const {
    return slots[static_cast<size_t>(KeySlot::kRecovery)] != SealedKey();
  }
  SealedKey& slot(KeySlot which) { return slots[static_cast<size_t>(which)]; }
  bool operator==(const KeyHeader&) const = default;
};

// `block` is kSuperblockBytes long.
void EncodeKeyHeader(const KeyHeader& header, std::span<uint8_t> block);
// kNotFound: it is no key header. kDataLoss: its keys are damaged. kFailedPrecondition: it uses an
// unknown cipher.
absl::StatusOr<KeyHeader> DecodeKeyHeader(std::span<const uint8_t> block);

}  // namespace storpool::chunkstore
