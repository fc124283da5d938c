// The bytes of a flash journal: docs/internals/disk-format.md section 11. Two copies of a table,
// then slots that hold one segment each.
//
// Invariant: a decoded table names only segments of its disk, each at most once.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/chunkstore/format/superblock.h"

namespace storpool::chunkstore {

inline constexpr uint32_t kJournalCopyBytes = 64u << 10;  // the space for one copy of the table
inline constexpr uint32_t kJournalSlotsMin = 12;
inline constexpr uint32_t kJournalSlotsMax = 16000;

struct JournalHeader {
  static constexpr uint64_t kMagic = 0x314c4e52'4a4c5053u;  // "SPLJRNL1"
  uint64_t magic = kMagic;
  uint32_t crc = 0;  // of header and rows, this field zero
  uint32_t slots = 0;
  uint64_t id = 0;
  uint64_t generation = 0;
  uint64_t disk_generation = 0;  // that the superblocks have reached: a lower one is stale
  uint32_t segment_bytes = 0;
  uint16_t disk = 0;
  uint16_t reserved = 0;

  uint64_t OffsetOf(uint32_t slot) const {
    return 2 * kJournalCopyBytes + uint64_t{slot} * segment_bytes;
  }
  uint64_t size_bytes() const { return OffsetOf(slots); }
};
static_assert(sizeof(JournalHeader) == 48);
static_assert(sizeof(JournalHeader) + kJournalSlotsMax * sizeof(uint32_t) <= kJournalCopyBytes);

struct JournalTable {
  JournalHeader header;
  std::vector<uint32_t> segments;        // by slot; kNoSegment: free
  int copy = 0;                          // from which it was read
  std::array<uint8_t, 16> cluster = {};  // of its disk
};

// An empty one for this disk. The error says why the device does not fit.
absl::StatusOr<JournalTable> MakeJournalTable(const Superblock& disk, const env::DeviceInfo& flash,
                                              uint64_t id);
// `copy` has kJournalCopyBytes. Returns the part to write, whole blocks.
std::span<uint8_t> EncodeJournalTable(const JournalTable& table, std::span<uint8_t> copy);
// What a copy of the table says; none if it is damaged, or was last written by release 0.2.0 or
// older. A header of generation 0 has no rows: it only marks an encrypted journal.
std::optional<std::array<uint8_t, 16>> ClusterOfJournal(std::span<const uint8_t> copy);
// The newer intact one of two copies, if it belongs to this disk and neither is stale. An
// unreadable copy is passed as zeroes. Errors name the journal and the remedy.
absl::StatusOr<JournalTable> DecodeJournalTable(std::span<const uint8_t> both_copies,
                                                const Superblock& disk,
                                                const env::DeviceInfo& flash);
// For a disk whose journal cannot be opened.
absl::Status JournalMissing(const std::string& path, const absl::Status& why);

}  // namespace storpool::chunkstore
