// The bodies of the records in a batch: docs/internals/disk-format.md section 3.
//
// Invariant: each struct is its bytes on the disk, without padding that the compiler adds.
#pragma once

#include <cstdint>

#include "lib/base/types.h"

namespace storpool::chunkstore {

inline constexpr uint32_t kLocationUnitBytes = 512;
inline constexpr uint32_t kUnitsPerBlock = kBlockBytes / kLocationUnitBytes;
inline constexpr uint32_t kDescriptorBytesMax = 124u << 10;
inline constexpr uint32_t kBatchBlocksMax = kRequestBlocksMax;
inline constexpr uint32_t kNoSegment = 0xffffffffu;
inline constexpr uint32_t kPageRecordBlocks = 256;
inline constexpr uint32_t kPageBytes = 8192;  // of a table
inline constexpr uint32_t kTablePagesMax = kRequestBytesMax / kPageBytes;
inline constexpr uint64_t kSerialMax = uint64_t{1} << 48;  // of chunks
inline constexpr uint32_t kRecordTextBytesMax = 64u << 10;

enum class StreamId : uint8_t { kLog = 0, kSurvivors1 = 1, kSurvivors2 = 2, kIndex = 3 };
inline constexpr int kStreams = 4;

// A batch, by its number in its stream and its checksum.
struct BatchName {
  uint64_t number = 0;
  uint32_t crc = 0;
  uint32_t reserved = 0;
  bool operator==(const BatchName&) const = default;
};
static_assert(sizeof(BatchName) == 16);

struct EntryRecord {  // kEntry, kPendingAt; then (kData) block_count checksums of 4 bytes
  uint64_t lineage = 0;
  uint64_t version = 0;
  uint64_t volume = 0;
  uint64_t number = 0;
  uint64_t answered_below = 0;
  uint64_t location = 0;  // kPendingAt only
  uint32_t chain = 0;
  uint32_t chunk = 0;
  uint32_t layer = 0;
  uint32_t first_block = 0;
  uint32_t block_count = 0;
  uint32_t line_version = 0;
  uint32_t generation = 0;
  uint16_t client = 0;
  uint8_t entry_kind = 0;
  uint8_t arrival = 0;
};
static_assert(sizeof(EntryRecord) == 80);

struct AdoptRecord {  // then text_bytes of config
  uint32_t chain = 0;
  uint32_t epoch = 0;
  uint32_t text_bytes = 0;
  uint32_t reserved = 0;
};
static_assert(sizeof(AdoptRecord) == 16);

struct VersionRecord {  // kVoid (version: above), kBase, kCompleteUpTo, kCommitted
  uint32_t chain = 0;
  uint32_t below_epoch = 0;  // kVoid only
  uint64_t version = 0;
};
static_assert(sizeof(VersionRecord) == 16);

inline VersionRecord VersionOf(ChainId chain, Version version) {
  return {.chain = chain.raw(), .version = version.raw()};
}

struct ChunkBaseRecord {
  uint64_t lineage = 0;
  uint32_t chunk = 0;
  uint32_t chain = 0;
  uint64_t version = 0;
};
static_assert(sizeof(ChunkBaseRecord) == 24);

struct SessionRecord {  // kMinGeneration, kWindow, kEndSession
  uint64_t volume = 0;
  uint32_t chain = 0;
  uint32_t generation = 0;
  uint16_t client = 0;
  uint16_t reserved[3] = {};
  uint64_t mark = 0;  // kWindow only, like bits
  uint64_t bits[kWindowNumbers / 64] = {};
};
static_assert(sizeof(SessionRecord) == 64);

struct IdRecord {  // kDiscardChain: the chain; kDropLineage: the lineage
  uint64_t id = 0;
};

struct NoteRecord {  // then key and a piece of the value
  uint16_t key_bytes = 0;
  uint8_t is_first = 0;
  uint8_t is_last = 0;
  uint32_t value_bytes = 0;
};
static_assert(sizeof(NoteRecord) == 8);

struct RecoveredRecord {
  BatchName ends[kStreams];
};
static_assert(sizeof(RecoveredRecord) == 64);

struct MovedBlock {
  uint64_t version = 0;
  uint32_t block = 0;
  uint32_t crc = 0;  // seeded
};
static_assert(sizeof(MovedBlock) == 16);

struct MovedRecord {  // then block_count MovedBlocks
  uint64_t lineage = 0;
  uint32_t chunk = 0;
  uint32_t layer = 0;
  uint32_t block_count = 0;
  uint32_t reserved = 0;
};
static_assert(sizeof(MovedRecord) == 24);

struct IndexEntry {
  static constexpr uint64_t kHole = (uint64_t{1} << 40) - 1;

  // No device has this bit in a location. It is flipped in an inherited entry.
  static constexpr uint64_t kInherited = uint64_t{1} << 39;

  uint64_t low = 0;   // location: 40 bits, epoch: 24
  uint64_t high = 0;  // sequence: 32 bits, seeded checksum: 32

  static IndexEntry Make(Version version, uint64_t location, uint32_t crc) {
    const uint64_t mark = version.is_inherited() ? kInherited : 0;
    return {(location ^ mark) | uint64_t{version.epoch().value()} << 40,
            version.sequence() | uint64_t{crc} << 32};
  }
  Version version() const {
    return Version(Epoch(static_cast<uint32_t>(low >> 40)), static_cast<uint32_t>(high))
        .Marked(((low & kInherited) != 0) != is_hole());
  }
  uint64_t location() const { return is_hole() ? kHole : low & (kInherited - 1); }
  bool is_hole() const { return ((low | kInherited) & kHole) == kHole; }
  uint32_t crc() const { return static_cast<uint32_t>(high >> 32); }
  bool operator==(const IndexEntry&) const = default;
};
static_assert(sizeof(IndexEntry) == 16);

struct PageRecord {  // then entry_count IndexEntries
  static constexpr uint8_t kUniformHole = 1;
  uint64_t lineage = 0;
  uint32_t chunk = 0;
  uint32_t layer = 0;
  uint32_t chain = 0;
  uint8_t run = 0;
  uint8_t flags = 0;
  uint16_t entry_count = 0;
  uint64_t bitmap[kPageRecordBlocks / 64] = {};
};
static_assert(sizeof(PageRecord) == 56);

struct SegmentUseRecord {  // then a bit for each segment, padded to 8 bytes
  uint32_t first_segment = 0;
  uint32_t segments = 0;
};
static_assert(sizeof(SegmentUseRecord) == 8);

struct LineRecord {  // then layer_count LineLayers and removed_count LineRemoveds
  static constexpr uint8_t kDropped = 1;
  static constexpr uint8_t kForeignParent = 2;
  static constexpr uint8_t kFirst = 4;  // of the pieces of a line; the header is in each
  static constexpr uint8_t kLast = 8;
  uint64_t lineage = 0;
  uint64_t volume = 0;
  uint64_t parent_lineage = 0;
  uint64_t parent_size_bytes = 0;
  uint32_t parent_layer = 0;
  uint32_t version = 0;
  uint32_t since = 0;  // 0: the whole line
  uint16_t table = 0;
  uint8_t flags = 0;
  uint8_t reserved = 0;
  uint32_t layer_count = 0;
  uint32_t removed_count = 0;
};
static_assert(sizeof(LineRecord) == 56);

struct LineLayer {
  uint64_t size_bytes = 0;
  uint64_t cut_bytes = 0;
  uint32_t layer = 0;
  uint32_t changed = 0;
  uint32_t sealed = 0;
  uint32_t reserved = 0;
};
static_assert(sizeof(LineLayer) == 32);

struct LineRemoved {
  uint64_t cut_bytes = 0;
  uint32_t layer = 0;
  uint32_t into = 0;
  uint32_t changed = 0;
  uint32_t forgotten = 0;  // 1: the line itself does not know it any more
};
static_assert(sizeof(LineRemoved) == 24);

inline constexpr uint32_t kLinePieceMax = 1024;  // layers, and removed ones, of a record

struct TableRecord {  // its pages, parity included, are the payload
  uint64_t number = 0;
  uint32_t pages = 0;
  uint32_t reserved = 0;
};
static_assert(sizeof(TableRecord) == 16);

struct TableRow {
  uint64_t number = 0;
  uint64_t location = 0;
  uint64_t first_strip = 0;
  uint64_t last_strip = 0;
  uint32_t first_layer = 0;
  uint32_t last_layer = 0;
  uint32_t weight = 0;        // of its patches together
  uint16_t pages = 0;         // with the summary
  uint16_t parity_pages = 0;  // behind those: one, or none
};
static_assert(sizeof(TableRow) == 48);

struct RunRecord {          // then `count` TableRows; the oldest run comes first
  uint64_t from_strip = 0;  // what its tables hold before this key does not count
  uint32_t from_layer = 0;
  uint16_t count = 0;
  uint16_t is_first = 0;  // of the records of a run
};
static_assert(sizeof(RunRecord) == 16);

struct ListRecord {  // kSegments, kChunks, kBacklog, kCells: then `count` rows
  static constexpr uint32_t kDropped = 1;
  static constexpr uint32_t kDigests = 2;  // format 3: a ChunkDigest for each row follows the rows
  static constexpr uint32_t kFullCells = 3;  // kCells: the rows are numbers of segments, 4 bytes
  uint32_t argument = 0;  // kSegments: the first of them; others: one of the above, or 0
  uint32_t count = 0;
};
static_assert(sizeof(ListRecord) == 8);

struct SegmentRow {
  uint64_t bits = 0;  // indexed blocks: 16 bits, stream: 2, sequence: 46

  static SegmentRow Make(uint32_t indexed_blocks, StreamId stream, uint64_t sequence) {
    return {indexed_blocks | uint64_t{static_cast<uint8_t>(stream)} << 16 | sequence << 18};
  }
  uint32_t indexed_blocks() const { return bits & 0xffff; }
  StreamId stream() const { return static_cast<StreamId>(bits >> 16 & 3); }
  uint64_t sequence() const { return bits >> 18; }
};

struct ChunkRow {
  uint64_t lineage = 0;
  uint64_t serial = 0;
  uint64_t highest_version = 0;
  uint32_t chunk = 0;
  uint32_t chain = 0;
  uint32_t entries = 0;
  uint32_t data_blocks = 0;
};
static_assert(sizeof(ChunkRow) == 40);

// The sum of a hash of each entry that the tree has of a chunk. It proves a rebuilt index right.
// Locations do not count, since any intact copy of a block is as good as another.
struct ChunkDigest {
  static constexpr uint32_t kUnknown = 1;  // hashes are even
  uint32_t bits = 0;

  bool is_known() const { return (bits & kUnknown) == 0; }
  // Adds (1) or removes (-1) an entry. `block` counts from the start of the chunk.
  void Count(uint32_t layer, uint32_t block, const IndexEntry& entry, int change);
};
static_assert(sizeof(ChunkDigest) == 4);

struct UncertainRecord {  // entries of these blocks, in any layer, may be missing up to `version`
  uint64_t lineage = 0;
  uint32_t chunk = 0;
  uint32_t chain = 0;
  uint64_t version = 0;
  uint32_t first_block = 0;
  uint32_t block_count = 0;
};
static_assert(sizeof(UncertainRecord) == 32);

struct SplitRecord {
  uint16_t table = 0;
  uint16_t is_done = 0;  // in a checkpoint, whose other records show the result
  uint16_t first_chains = 0;
  uint16_t chains = 0;
};
static_assert(sizeof(SplitRecord) == 8);

struct BacklogRow {  // one block of data, or a hole in one strip
  uint64_t strip = 0;
  uint64_t lineage = 0;
  uint32_t chunk = 0;
  uint32_t layer = 0;
  uint64_t mask = 0;
  IndexEntry entry;
};
static_assert(sizeof(BacklogRow) == 48);

// A root that has no contents yet announces the first kAnnouncedMin segments.
inline constexpr uint32_t kAnnouncedMin = 16;
inline constexpr uint32_t kAnnouncedMax = 256;

struct AnnouncedRecord {  // then `count` segments of 4 bytes, to which the log may go on
  uint64_t next_serial = 0;
  uint64_t next_table = 0;
  uint32_t count = 0;
  uint32_t reserved = 0;
};
static_assert(sizeof(AnnouncedRecord) == 24);

struct HandedOverRecord {
  uint64_t lineage = 0;
  uint32_t line_version = 0;
  uint32_t reserved = 0;
};
static_assert(sizeof(HandedOverRecord) == 16);

}  // namespace storpool::chunkstore
