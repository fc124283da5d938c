// The two copies of the superblock: docs/internals/disk-format.md section 1.
//
// Always holds: a copy is written only when the other one is whole; generations only rise.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "absl/status/status.h"
#include "lib/chunkstore/format/format.h"
#include "lib/env/device.h"

namespace storpool::chunkstore {

// What Format writes: it cannot know whether the cluster's other programs read anything newer.
inline constexpr uint32_t kFormatVersion = 2;
// Has a SuperblockExtension. A disk changes to it by ChunkStore::UpgradeFormat.
inline constexpr uint32_t kFormatVersionMax = 3;
// Read, and changed to kFormatVersion when the disk is opened.
inline constexpr uint32_t kFormatVersionMin = 1;
inline constexpr uint32_t kSuperblockBytes = 4096;
inline constexpr uint64_t kAreaBytes = 64u << 10;
inline constexpr uint32_t kSegmentsMin = 24;

// Where a stream stands: its last batch, and where the next one would begin in the same segment.
struct StreamPosition {
  BatchName last;
  uint64_t segment_sequence = 0;
  uint32_t segment = kNoSegment;
  uint32_t offset_bytes = 0;
};
static_assert(sizeof(StreamPosition) == 32);

struct CheckpointRoot {
  uint64_t checkpoint = 0;        // counts; 0: empty, no index batches
  uint64_t sequence = 1;          // log-wide: replay begins here
  uint64_t incarnation = 0;       // that wrote it
  uint64_t log_end = 0;           // number of the last log batch that was surely durable
  uint64_t segment_sequence = 0;  // the highest given out
  uint64_t index_batches = 0;
  uint32_t index_segment = kNoSegment;  // where the first one stands
  union {
    uint32_t last_index_segment = 0;  // where the last one stands
    uint32_t state_batch;             // format 1: of those before this one only the pages count
  };
  BatchName index_last;
  StreamPosition streams[kStreams];  // at `sequence`; the index stream's: before the first one
};
static_assert(sizeof(CheckpointRoot) == 72 + 4 * 32);

// Where one copy of a checkpoint's contents is.
struct ContentsPlace {
  StreamPosition before;  // its stream before the first batch
  BatchName last;
  uint64_t batches = 0;  // 0: there is no such copy
  uint32_t first_segment = kNoSegment;
  uint32_t last_segment = kNoSegment;
};
static_assert(sizeof(ContentsPlace) == 64);

// Format 3. It has its own checksum, so that older programs still find a valid superblock and
// refuse its version, rather than take it for damaged.
struct SuperblockExtension {
  static constexpr uint64_t kCheckpointCopy = 1;
  static constexpr uint64_t kChunkDigests = 2;
  static constexpr uint64_t kUncertainRanges = 4;
  static constexpr uint64_t kSplits = 8;
  static constexpr uint64_t kJournal = 16;    // only on a disk that has one
  static constexpr uint64_t kEncrypted = 32;  // only in a key header (key_header.h)
  static constexpr uint64_t kCells = 64;
  static constexpr uint64_t kCommonFeatures =
      kCheckpointCopy | kChunkDigests | kUncertainRanges | kSplits;
  static constexpr uint64_t kKnownFeatures = kCommonFeatures | kJournal | kCells;
  uint32_t crc = 0;  // of the superblock up to its `journal`, this field zero
  uint32_t reserved = 0;
  uint64_t features = 0;  // what the disk may contain; an unknown flag refuses it
  ContentsPlace copy;
};
static_assert(sizeof(SuperblockExtension) == 80);

// Which flash journal has the rest of the disk (design 4.21).
struct JournalLink {
  static constexpr uint32_t kPathBytesMax = 1000;
  uint32_t crc = 0;  // of this struct, this field zero
  uint32_t path_bytes = 0;
  uint64_t id = 0;
  uint64_t generation = 0;  // that the journal has reached: one with a lower one is stale
  char path_text[kPathBytesMax] = {};

  std::string path() const { return {path_text, path_bytes}; }
};
static_assert(sizeof(JournalLink) == 1024);

struct Superblock {
  static constexpr uint64_t kMagic = 0x314b5349'444c5053u;  // "SPLDISK1"
  static constexpr uint16_t kDamaged = 1;
  uint64_t magic = kMagic;
  uint32_t crc = 0;  // of all before `extension`, this field zero
  uint32_t format_version = kFormatVersion;
  uint64_t generation = 0;
  uint8_t cluster[16] = {};
  uint64_t store = 0;
  uint64_t incarnation = 0;
  uint64_t size_bytes = 0;
  uint32_t segment_bytes = 0;
  uint32_t segments = 0;
  uint32_t sector_bytes = 0;
  uint16_t disk = 0;
  uint16_t flags = 0;
  CheckpointRoot root;
  SuperblockExtension extension;
  JournalLink journal;  // if has_journal()

  bool has_journal() const { return (extension.features & SuperblockExtension::kJournal) != 0; }
};
static_assert(offsetof(Superblock, extension) == 80 + sizeof(CheckpointRoot));
static_assert(offsetof(Superblock, crc) == 8 && offsetof(Superblock, root) == 80);
static_assert(offsetof(Superblock, journal.path_text) <= 512,
              "all that changes is in one sector, so a torn copy is old or new");

uint64_t SuperblockOffset(uint64_t size_bytes, int copy);
inline uint64_t SegmentOffset(const Superblock& s, uint32_t segment) {
  return kAreaBytes + uint64_t{segment} * s.segment_bytes;
}

// The first copy of the root's contents; the second one is `extension.copy`.
inline ContentsPlace ContentsOf(const CheckpointRoot& root) {
  return {root.streams[static_cast<int>(StreamId::kIndex)], root.index_last, root.index_batches,
          root.index_segment, root.last_index_segment};
}
// Of the first batch, in its segment.
inline uint32_t FirstOffsetOf(const Superblock& s, const ContentsPlace& place) {
  return place.first_segment == place.before.segment ? place.before.offset_bytes : s.sector_bytes;
}

// `block` is kSuperblockBytes long.
void EncodeSuperblock(Superblock superblock, std::span<uint8_t> block);
// kNotFound: no superblock of ours; kDataLoss: damaged; kFailedPrecondition: a newer format.
absl::Status DecodeSuperblock(std::span<const uint8_t> block, Superblock* superblock);
// Is it right for this device? Names what is wrong.
absl::Status CheckGeometry(const Superblock& superblock, const env::DeviceInfo& info);
// Takes in the segments of a device that has been enlarged. False: there is not one more.
bool GrowGeometry(const env::DeviceInfo& info, Superblock* superblock);
// Fills in the sizes for a device; kInvalidArgument if it is too small.
absl::Status ChooseGeometry(const env::DeviceInfo& info, Superblock* superblock);

}  // namespace storpool::chunkstore
