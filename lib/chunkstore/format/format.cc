#include "lib/chunkstore/format/format.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <string>

#include "lib/base/check.h"
#include "lib/base/crc32c.h"
#include "lib/base/entry.h"
#include "lib/base/limits.h"
#include "lib/chunkstore/format/table.h"

namespace storpool::chunkstore {
namespace {

template <class T>
bool Take(std::span<const uint8_t>* bytes, T* value) {
  if (bytes->size() < sizeof(T)) return false;
  std::memcpy(value, bytes->data(), sizeof(T));
  *bytes = bytes->subspan(sizeof(T));
  return true;
}

template <class T>
bool TakeSpan(std::span<const uint8_t>* bytes, size_t count, std::span<const T>* out) {
  if (bytes->size() / sizeof(T) < count) return false;
  *out = {reinterpret_cast<const T*>(bytes->data()), count};
  *bytes = bytes->subspan(count * sizeof(T));
  return true;
}

bool TakeText(std::span<const uint8_t>* bytes, size_t count, std::string_view* out) {
  if (bytes->size() < count) return false;
  *out = {reinterpret_cast<const char*>(bytes->data()), count};
  *bytes = bytes->subspan(count);
  return true;
}

bool IsVersion(uint64_t raw) { return Version::FromRaw(raw).raw() >> 32 <= kEpochMax; }

bool IsStrip(uint64_t strip) { return strip / kStripsPerChunk < kSerialMax; }
bool IsTableSize(uint32_t pages) { return pages >= 2 && pages <= kTablePagesMax; }

// `rest` follows the record's other parts, which are padded to 8 bytes.
bool TakeCells(std::span<const uint8_t> rest, uint32_t ranges, Record* record) {
  rest = rest.subspan(rest.size() % 8);
  const size_t count = rest.size() / sizeof(CellPlace);
  if (count > ranges || !TakeSpan(&rest, count, &record->cells)) return false;
  const auto unused = std::ranges::find(record->cells, uint64_t{0}, &CellPlace::location);
  record->cells = record->cells.first(static_cast<size_t>(unused - record->cells.begin()));
  record->cell_blocks =
      std::min(record->payload_blocks, static_cast<uint32_t>(record->cells.size()) * kCellBlocks);
  record->payload_blocks -= record->cell_blocks;
  return true;
}

uint32_t HeaderCrc(SegmentHeader header) {
  header.crc = 0;
  return Crc32c(&header, sizeof header);
}

uint32_t DescriptorCrc(std::span<const uint8_t> descriptor) {
  const uint32_t zero = 0;
  uint32_t crc = Crc32c(descriptor.first(offsetof(BatchHeader, crc)));
  crc = Crc32c(&zero, sizeof zero, crc);
  return Crc32c(descriptor.subspan(offsetof(BatchHeader, crc) + sizeof zero), crc);
}

}  // namespace

// The hash is part of the disk format.
void ChunkDigest::Count(uint32_t layer, uint32_t block, const IndexEntry& entry, int change) {
  uint64_t x =
      (uint64_t{layer} << 32 | block << 1 | (entry.is_hole() ? 1 : 0)) * 0x9e3779b97f4a7c15u;
  x = (x ^ x >> 32 ^ entry.high) * 0xbf58476d1ce4e5b9u;
  x = (x ^ x >> 32 ^ entry.low >> 40) * 0x94d049bb133111ebu;
  bits += (static_cast<uint32_t>(x >> 32) & ~kUnknown) * static_cast<uint32_t>(change);
}

void SealSegmentHeader(SegmentHeader* header) { header->crc = HeaderCrc(*header); }

bool IsValid(const SegmentHeader& header, uint64_t store) {
  return header.magic == SegmentHeader::kMagic && header.store == store &&
         header.stream < kStreams && header.crc == HeaderCrc(header);
}

uint32_t SealDescriptor(std::span<uint8_t> descriptor) {
  const uint32_t crc = DescriptorCrc(descriptor);
  std::memcpy(descriptor.data() + offsetof(BatchHeader, crc), &crc, sizeof crc);
  return crc;
}

bool LooksLikeBatch(std::span<const uint8_t> bytes, BatchHeader* header, uint32_t magic) {
  if (bytes.size() < sizeof *header) return false;
  std::memcpy(header, bytes.data(), sizeof *header);
  return header->magic == magic && header->stream < kStreams &&
         header->descriptor_bytes >= sizeof *header &&
         header->descriptor_bytes <= kDescriptorBytesMax && header->descriptor_bytes % 8 == 0 &&
         header->payload_blocks <= kBatchBlocksMax;
}

absl::Status ParseBatchHeader(std::span<const uint8_t> bytes, BatchHeader* header, uint32_t magic) {
  if (!LooksLikeBatch(bytes, header, magic)) return absl::DataLossError("no batch begins here");
  if (header->descriptor_bytes > bytes.size()) return absl::DataLossError("batch is cut short");
  if (DescriptorCrc(bytes.first(header->descriptor_bytes)) != header->crc) {
    return absl::DataLossError("batch checksum is wrong");
  }
  return absl::OkStatus();
}

PayloadPlace Record::PlaceAt(uint64_t location) const {
  PayloadPlace place{location};
  if (!cells.empty() && kind != RecordKind::kMoved) {
    place.cells_from = BlocksBeforeRange(entry.first_block);
  }
  for (const CellPlace& cell : cells) place.cells[place.cell_count++] = cell.location;
  return place;
}

void EncodeCellDescriptor(BatchHeader batch, const Record& record, uint32_t cell,
                          uint32_t offset_bytes, std::span<uint8_t> to) {
  DescriptorWriter writer(to);
  const auto add = [&](const auto& head, std::span<const std::byte> rows) {
    uint8_t* body = writer.Add(record.kind, static_cast<uint32_t>(sizeof head + rows.size()));
    std::memcpy(body, &head, sizeof head);
    std::memcpy(body + sizeof head, rows.data(), rows.size());
  };
  if (record.kind == RecordKind::kMoved) {
    add(record.moved, std::as_bytes(record.moved_blocks));
  } else {
    const uint32_t first = BlocksBeforeRange(record.entry.first_block) + cell * kCellBlocks;
    EntryRecord range = record.entry;
    range.first_block += first;
    range.block_count = kCellBlocks;
    add(range, std::as_bytes(record.checksums.subspan(first, kCellBlocks)));
  }
  // So the blocks follow the descriptor as in any batch, whatever the size of a sector.
  writer.Add(RecordKind::kPadding, kCellDescriptorBytes - writer.bytes() - sizeof(RecordHeader));
  batch.magic = BatchHeader::kCellMagic;
  batch.record_count = writer.records();
  batch.descriptor_bytes = writer.bytes();
  batch.payload_blocks = std::min(record.cell_blocks, kCellBlocks);
  batch.segment_sequence = record.cells[cell].segment_sequence;
  batch.offset_bytes = offset_bytes;
  batch.cells = 0;
  std::memcpy(to.data(), &batch, sizeof batch);
  SealDescriptor(to);
}

RecordReader::RecordReader(std::span<const uint8_t> descriptor, const BatchHeader& header)
    : rest_(descriptor.subspan(sizeof(BatchHeader), header.descriptor_bytes - sizeof(BatchHeader))),
      records_left_(header.record_count),
      payload_left_(header.payload_blocks),
      cells_left_(header.cells) {}

bool RecordReader::Fail(std::string_view what) {
  status_ = absl::DataLossError("malformed record: " + std::string(what));
  return false;
}

bool RecordReader::Next(Record* record) {
  if (!status_.ok()) return false;
  if (records_left_ == 0) {
    if (!rest_.empty() || payload_left_ != 0) return Fail("batch has more than its records");
    return false;
  }
  RecordHeader header;
  std::span<const uint8_t> rest = rest_;
  if (!Take(&rest, &header)) return Fail("cut short");
  if (header.bytes < sizeof header || header.bytes % 8 != 0 || header.bytes > rest_.size()) {
    return Fail("length");
  }
  record->kind = static_cast<RecordKind>(header.kind);
  record->payload_blocks = record->cell_blocks = 0;
  record->cells = {};
  if (!Decode(rest.first(header.bytes - sizeof header), record)) {
    return Fail("kind " + std::to_string(header.kind));
  }
  if (record->payload_blocks > payload_left_) return Fail("payload");
  payload_left_ -= record->payload_blocks;
  const auto cells = static_cast<uint32_t>(record->cell_blocks > 0 ? record->cells.size() : 0);
  if (cells > cells_left_) return Fail("cells");
  cells_left_ -= cells;
  rest_ = rest_.subspan(header.bytes);
  --records_left_;
  return true;
}

bool RecordReader::DecodeEntry(std::span<const uint8_t> body, Record* record) {
  EntryRecord& e = record->entry;
  if (!Take(&body, &e)) return false;
  if (!IsVersion(e.version) || e.first_block > kBlocksPerChunk ||
      e.block_count > kBlocksPerChunk - e.first_block) {
    return false;
  }
  if (e.arrival != static_cast<uint8_t>(Arrival::kPending) &&
      e.arrival != static_cast<uint8_t>(Arrival::kCommitted)) {
    return false;
  }
  record->checksums = {};
  if (e.entry_kind == static_cast<uint8_t>(EntryKind::kData)) {
    if (e.block_count == 0 || e.block_count > kRequestBlocksMax) return false;
    if (record->kind == RecordKind::kEntry) record->payload_blocks = e.block_count;
    return TakeSpan(&body, e.block_count, &record->checksums) &&
           TakeCells(body, CountWholeRanges(e.first_block, e.block_count), record);
  }
  return e.entry_kind == static_cast<uint8_t>(EntryKind::kHole) ||
         e.entry_kind == static_cast<uint8_t>(EntryKind::kEmpty);
}

bool RecordReader::DecodeLists(std::span<const uint8_t> body, Record* record) {
  if (record->kind == RecordKind::kMoved) {
    if (!Take(&body, &record->moved) || record->moved.block_count > kBatchBlocksMax) return false;
    record->payload_blocks = record->moved.block_count;
    if (!TakeSpan(&body, record->moved.block_count, &record->moved_blocks)) return false;
    for (const MovedBlock& b : record->moved_blocks) {
      if (b.block >= kBlocksPerChunk || !IsVersion(b.version)) return false;
    }
    const uint32_t blocks = record->moved.block_count;
    return TakeCells(body, blocks > 0 && blocks <= kCellBlocks ? 1 : 0, record);
  }
  if (record->kind == RecordKind::kPage) {
    const PageRecord& page = record->page;
    if (!Take(&body, &record->page) || page.run >= kBlocksPerChunk / kPageRecordBlocks)
      return false;
    size_t bits = 0;
    for (const uint64_t word : page.bitmap) bits += static_cast<size_t>(std::popcount(word));
    if (page.flags == PageRecord::kUniformHole) {
      if (page.entry_count != 1 || bits != kPageRecordBlocks) return false;
    } else if (page.flags != 0 || page.entry_count != bits) {
      return false;
    }
    return TakeSpan(&body, page.entry_count, &record->entries);
  }
  const SegmentUseRecord& use = record->segment_use;
  return Take(&body, &record->segment_use) &&
         TakeSpan(&body, RoundUp(use.segments, 64) / 64, &record->use_bits);
}

bool RecordReader::DecodeContents(std::span<const uint8_t> body, Record* record) {
  if (record->kind == RecordKind::kRun) {
    return Take(&body, &record->run) && TakeSpan(&body, record->run.count, &record->tables) &&
           std::ranges::all_of(record->tables, [](const TableRow& t) {
             return IsTableSize(t.pages) && t.parity_pages <= 1 &&
                    IsTableSize(t.pages + t.parity_pages) && IsStrip(t.last_strip) &&
                    FirstKeyOf(t) <= LastKeyOf(t);
           });
  }
  if (!Take(&body, &record->list)) return false;
  const uint32_t count = record->list.count;
  if (record->kind == RecordKind::kSegments) return TakeSpan(&body, count, &record->segments);
  if (record->kind == RecordKind::kCells) {
    const bool are_full = record->list.argument == ListRecord::kFullCells;
    return TakeSpan(&body, are_full ? count : 0, &record->full_segments) &&
           TakeSpan(&body, are_full ? 0 : count, &record->cell_rows);
  }
  if (record->kind == RecordKind::kChunks) {
    const bool has_digests = record->list.argument == ListRecord::kDigests;
    return TakeSpan(&body, count, &record->chunks) &&
           TakeSpan(&body, has_digests ? count : 0, &record->digests) &&
           std::ranges::all_of(record->chunks, [](const ChunkRow& c) {
             return c.serial < kSerialMax && IsVersion(c.highest_version);
           });
  }
  return TakeSpan(&body, count, &record->backlog) &&
         std::ranges::all_of(record->backlog, [](const BacklogRow& b) {
           return IsStrip(b.strip) && (b.entry.is_hole() ? b.mask != 0 : CountOf(b.mask) == 1);
         });
}

bool RecordReader::Decode(std::span<const uint8_t> body, Record* record) {
  switch (record->kind) {
    case RecordKind::kEntry:
    case RecordKind::kPendingAt:
      return DecodeEntry(body, record);
    case RecordKind::kAdopt:
      return Take(&body, &record->adopt) && record->adopt.epoch <= kEpochMax &&
             TakeText(&body, record->adopt.text_bytes, &record->text);
    case RecordKind::kVoid:
    case RecordKind::kBase:
    case RecordKind::kCompleteUpTo:
    case RecordKind::kCommitted:
      return Take(&body, &record->version) && IsVersion(record->version.version);
    case RecordKind::kChunkBase:
      return Take(&body, &record->chunk_base) && IsVersion(record->chunk_base.version);
    case RecordKind::kMinGeneration:
    case RecordKind::kWindow:
    case RecordKind::kEndSession:
      return Take(&body, &record->session);
    case RecordKind::kDiscardChain:
    case RecordKind::kDropLineage:
      return Take(&body, &record->id);
    case RecordKind::kNote:
      return Take(&body, &record->note) && TakeText(&body, record->note.key_bytes, &record->key) &&
             TakeText(&body, record->note.value_bytes, &record->text);
    case RecordKind::kRecovered:
      return Take(&body, &record->recovered);
    case RecordKind::kMoved:
    case RecordKind::kPage:
    case RecordKind::kSegmentUse:
      return DecodeLists(body, record);
    case RecordKind::kLine:
      return Take(&body, &record->line) && record->line.layer_count <= kLinePieceMax &&
             record->line.removed_count <= kLinePieceMax &&
             TakeSpan(&body, record->line.layer_count, &record->line_layers) &&
             TakeSpan(&body, record->line.removed_count, &record->line_removed);
    case RecordKind::kTable:
      if (!Take(&body, &record->table) || !IsTableSize(record->table.pages)) return false;
      record->payload_blocks = record->table.pages * (kPageBytes / kBlockBytes);
      return true;
    case RecordKind::kRun:
    case RecordKind::kSegments:
    case RecordKind::kChunks:
    case RecordKind::kBacklog:
    case RecordKind::kCells:
      return DecodeContents(body, record);
    case RecordKind::kAnnounced:
      return Take(&body, &record->announced) && record->announced.count <= kAnnouncedMax &&
             record->announced.next_serial < kSerialMax &&
             TakeSpan(&body, record->announced.count, &record->announced_segments);
    case RecordKind::kHandedOver:
      return Take(&body, &record->handed_over);
    case RecordKind::kUncertain:
      return Take(&body, &record->uncertain) && IsVersion(record->uncertain.version) &&
             record->uncertain.block_count > 0 && record->uncertain.first_block < kBlocksPerChunk &&
             record->uncertain.block_count <= kBlocksPerChunk - record->uncertain.first_block;
    case RecordKind::kSplit:
      return Take(&body, &record->split) && std::has_single_bit(record->split.first_chains) &&
             std::has_single_bit(record->split.chains) &&
             record->split.first_chains < record->split.chains;
    case RecordKind::kPadding:
      return true;
  }
  return false;
}

DescriptorWriter::DescriptorWriter(std::span<uint8_t> memory) : memory_(memory) {}

uint8_t* DescriptorWriter::Add(RecordKind kind, uint32_t body_bytes) {
  const uint32_t bytes = RecordBytes(body_bytes);
  SP_CHECK(HasRoom(bytes) && records_ < UINT16_MAX);
  uint8_t* at = memory_.data() + bytes_;
  RecordHeader header;
  header.kind = static_cast<uint8_t>(kind);
  header.bytes = bytes;
  std::memcpy(at, &header, sizeof header);
  std::memset(at + sizeof header, 0, bytes - sizeof header);
  bytes_ += bytes;
  ++records_;
  return at + sizeof header;
}

void DescriptorWriter::Reset() {
  bytes_ = sizeof(BatchHeader);
  records_ = 0;
}

}  // namespace storpool::chunkstore
