// The bytes of segments, batches and records: docs/internals/disk-format.md sections 2 and 3.
//
// Always holds: what the decoder hands out lies inside the bytes it was given and obeys every limit
// (ranges inside a chunk, counts, kinds); anything else is an error, never a crash.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "absl/status/status.h"
#include "lib/base/buffer.h"
#include "lib/base/types.h"
#include "lib/chunkstore/format/cell.h"
#include "lib/chunkstore/format/records.h"

namespace storpool::chunkstore {

static_assert(std::endian::native == std::endian::little, "the format is little endian");

struct SegmentHeader {
  static constexpr uint64_t kMagic = 0x31474553'4c4f5053u;  // "SPOLSEG1"
  uint64_t magic = kMagic;
  uint32_t crc = 0;  // of all 64 bytes, this field zero
  uint8_t stream = 0;
  uint8_t reserved[3] = {};
  uint64_t store = 0;
  uint64_t incarnation = 0;
  uint64_t segment_sequence = 0;
  BatchName before;       // the last batch of the stream before the first one here
  uint32_t previous = 0;  // the stream's segment before this one in this life, plus one
  uint32_t reserved2 = 0;
};
static_assert(sizeof(SegmentHeader) == 64);
static_assert(offsetof(SegmentHeader, crc) == 8);
static_assert(offsetof(SegmentHeader, before) == 40);

struct BatchHeader {
  static constexpr uint32_t kMagic = 0x31425053;  // "SPB1"
  static constexpr uint32_t kCellMagic = 0x31435053;  // "SPC1"
  uint32_t magic = kMagic;
  uint32_t crc = 0;  // of header and records, this field zero
  uint64_t store = 0;
  uint64_t incarnation = 0;
  uint64_t number = 0;
  uint32_t before_crc = 0;  // of batch number - 1
  uint8_t stream = 0;
  uint8_t ends_segment = 0;  // not 0: nothing is written behind it there
  uint16_t record_count = 0;
  uint32_t descriptor_bytes = 0;  // header and records
  uint32_t payload_blocks = 0;
  uint64_t first_sequence = 0;  // log-wide
  uint64_t mark = 0;            // the last durable batch of the stream at submission
  uint64_t segment_sequence = 0;
  uint32_t offset_bytes = 0;  // in its segment
  uint32_t cells = 0;         // that hold further payload of its records
};
static_assert(sizeof(BatchHeader) == 80);
static_assert(offsetof(BatchHeader, before_crc) == 32);
static_assert(offsetof(BatchHeader, first_sequence) == 48);

enum class RecordKind : uint8_t {
  kEntry = 1,
  kAdopt = 2,
  kVoid = 3,
  kBase = 4,
  kChunkBase = 5,
  kCompleteUpTo = 6,
  kMinGeneration = 7,
  kWindow = 8,
  kEndSession = 9,
  kDiscardChain = 10,
  kDropLineage = 11,
  kNote = 12,
  kCommitted = 13,
  kRecovered = 14,
  kMoved = 15,
  kPage = 16,  // format 1 only
  kPendingAt = 17,
  kSegmentUse = 18,  // format 1 only
  kLine = 19,
  kTable = 20,
  kRun = 21,
  kSegments = 22,
  kChunks = 23,
  kBacklog = 24,
  kAnnounced = 25,
  kHandedOver = 26,
  kPadding = 27,
  kUncertain = 28,  // format 3
  kSplit = 29,      // format 3
  kCells = 30,      // format 3
};

struct RecordHeader {
  uint8_t kind = 0;
  uint8_t reserved[3] = {};
  uint32_t bytes = 0;  // with this header; a multiple of 8
};
static_assert(sizeof(RecordHeader) == 8);

// A decoded record: the member of its kind is set; spans lie in the decoded bytes.
struct Record {
  RecordKind kind = RecordKind::kEntry;
  EntryRecord entry;
  AdoptRecord adopt;
  VersionRecord version;
  ChunkBaseRecord chunk_base;
  SessionRecord session;
  IdRecord id;
  NoteRecord note;
  RecoveredRecord recovered;
  MovedRecord moved;
  PageRecord page;
  SegmentUseRecord segment_use;
  LineRecord line;
  TableRecord table;
  RunRecord run;
  ListRecord list;
  AnnouncedRecord announced;
  HandedOverRecord handed_over;
  UncertainRecord uncertain;
  SplitRecord split;
  std::span<const TableRow> tables;
  std::span<const SegmentRow> segments;
  std::span<const ChunkRow> chunks;
  std::span<const ChunkDigest> digests;  // one for each of `chunks`, or none
  std::span<const BacklogRow> backlog;
  std::span<const CellRow> cell_rows;
  std::span<const uint32_t> full_segments;  // of cells
  std::span<const CellPlace> cells;         // that hold blocks of this record
  std::span<const uint32_t> announced_segments;
  std::span<const uint32_t> checksums;
  std::span<const MovedBlock> moved_blocks;
  std::span<const IndexEntry> entries;
  std::span<const uint64_t> use_bits;
  std::span<const LineLayer> line_layers;
  std::span<const LineRemoved> line_removed;
  std::string_view key;
  std::string_view text;
  uint32_t payload_blocks = 0;  // that this record has in its batch
  uint32_t cell_blocks = 0;     // and in cells

  uint32_t data_blocks() const { return payload_blocks + cell_blocks; }
  // Which block of an entry is number `n` of those in its batch.
  uint32_t BlockInBatch(uint32_t n) const {
    return n < BlocksBeforeRange(entry.first_block) ? n : n + cell_blocks;
  }
  // `location`: of those in its batch.
  PayloadPlace PlaceAt(uint64_t location) const;
};

constexpr uint64_t RoundUp(uint64_t value, uint64_t to) { return (value + to - 1) / to * to; }

void SealSegmentHeader(SegmentHeader* header);
bool IsValid(const SegmentHeader& header, uint64_t store);

// Writes the checksum into an encoded descriptor and returns it.
uint32_t SealDescriptor(std::span<uint8_t> descriptor);
// Checks magic, sizes and checksum of the descriptor that begins at `bytes`; a descriptor longer
// than `bytes` is an error. Does not look into the records.
absl::Status ParseBatchHeader(std::span<const uint8_t> bytes, BatchHeader* header,
                              uint32_t magic = BatchHeader::kMagic);
// The header alone, without its checksum: is it worth reading descriptor_bytes of it?
bool LooksLikeBatch(std::span<const uint8_t> bytes, BatchHeader* header,
                    uint32_t magic = BatchHeader::kMagic);
// Describes the blocks that `record` of a sealed batch has in its cell number `cell`, which is at
// `offset_bytes` of its segment.
void EncodeCellDescriptor(BatchHeader batch, const Record& record, uint32_t cell,
                          uint32_t offset_bytes, std::span<uint8_t> to);

// Walks the records of a descriptor whose header was parsed. `descriptor` is aligned to 8 bytes.
class RecordReader {
 public:
  RecordReader(std::span<const uint8_t> descriptor, const BatchHeader& header);
  // False at the end or at an error.
  bool Next(Record* record);
  // OK after the end when all records were well formed and fit the header.
  absl::Status status() const { return status_; }

 private:
  bool Fail(std::string_view what);
  bool Decode(std::span<const uint8_t> body, Record* record);
  bool DecodeEntry(std::span<const uint8_t> body, Record* record);
  bool DecodeLists(std::span<const uint8_t> body, Record* record);
  static bool DecodeContents(std::span<const uint8_t> body, Record* record);

  std::span<const uint8_t> rest_;
  uint32_t records_left_;
  uint32_t payload_left_;
  uint32_t cells_left_;
  absl::Status status_;
};

// Appends records to a descriptor in memory that the caller owns.
class DescriptorWriter {
 public:
  explicit DescriptorWriter(std::span<uint8_t> memory);
  uint32_t bytes() const { return bytes_; }
  uint16_t records() const { return records_; }
  bool HasRoom(uint32_t record_bytes) const { return bytes_ + record_bytes <= memory_.size(); }
  // The size of a record whose body is `body_bytes` long.
  static constexpr uint32_t RecordBytes(uint64_t body_bytes) {
    return static_cast<uint32_t>(sizeof(RecordHeader) + RoundUp(body_bytes, 8));
  }
  // Begins a record and returns its body, zeroed. There must be room.
  uint8_t* Add(RecordKind kind, uint32_t body_bytes);
  template <class Body>
  void AddFixed(RecordKind kind, const Body& body) {
    __builtin_memcpy(Add(kind, sizeof body), &body, sizeof body);
  }
  void Reset();

 private:
  std::span<uint8_t> memory_;
  uint32_t bytes_ = sizeof(BatchHeader);
  uint16_t records_ = 0;
};

}  // namespace storpool::chunkstore
