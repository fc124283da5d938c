#include "lib/chunkstore/segment_scan.h"

#include <cstring>
#include <utility>

#include "lib/base/crc32c.h"

namespace storpool::chunkstore {

Task LoadDescriptor(DeviceWindow& window, uint32_t sector_bytes, uint64_t at, uint64_t limit,
                    BatchHeader* h, bool* valid) {
  *valid = false;
  absl::Status read = co_await window.Load(at, kDescriptorBytesMax, limit);
  if (absl::IsDataLoss(read)) {  // something behind the descriptor, perhaps
    read = co_await window.Load(at, sector_bytes, limit);
    if (read.ok() && LooksLikeBatch(window.At(at), h)) {
      const uint64_t padded = RoundUp(h->descriptor_bytes, sector_bytes);
      read = co_await window.Load(at, padded, limit);
    }
  }
  if (absl::IsDataLoss(read)) co_return absl::OkStatus();
  SP_RETURN_CO(read);
  *valid = ParseBatchHeader(window.At(at), h).ok();
  co_return absl::OkStatus();
}

Task ScanSegment(StoreCore& core, DeviceWindow& window, uint32_t segment,
                 std::vector<ScannedBatch>* batches) {
  const uint32_t sector = core.superblock.sector_bytes;
  const uint64_t begin = core.segments.OffsetOf(segment);
  const uint64_t limit = core.segments.OffsetOf(segment + 1);
  batches->clear();
  for (uint64_t at = begin + sector, next = 0; at < limit; at = next) {
    next = at + sector;
    co_await core.Pace(1);
    if (!window.Has(at, sector)) {
      const absl::Status read = co_await window.Load(at, sector, limit);
      if (absl::IsDataLoss(read)) continue;
      SP_RETURN_CO(read);
    }
    BatchHeader h;
    bool valid = LooksLikeBatch(window.At(at), &h) && h.store == core.superblock.store &&
                 h.offset_bytes == at - begin;
    if (valid) SP_RETURN_CO(co_await LoadDescriptor(window, sector, at, limit, &h, &valid));
    const uint64_t end =
        at + RoundUp(h.descriptor_bytes, sector) + uint64_t{h.payload_blocks} * kBlockBytes;
    if (!valid || end > limit) continue;
    if (!batches->empty() && h.segment_sequence != batches->front().header.segment_sequence) break;
    ScannedBatch& batch = batches->emplace_back();
    batch.header = h;
    batch.segment = segment;
    batch.descriptor.resize(h.descriptor_bytes / sizeof(uint64_t));
    std::memcpy(batch.descriptor.data(), window.At(at).data(), h.descriptor_bytes);
    next = end;
  }
  co_return core.failure;
}

Task LoadCell(StoreCore& core, uint64_t at, ScannedBatch* cell) {
  const Buffer bytes = core.pool.Allocate(kCellDescriptorBytes);
  const absl::Status read = co_await ReadDevice(core.device, at, bytes.span());
  if (!read.ok()) co_return absl::IsDataLoss(read) ? absl::OkStatus() : read;
  BatchHeader h;
  if (!ParseBatchHeader(bytes.span(), &h, BatchHeader::kCellMagic).ok() ||
      h.store != core.superblock.store || h.offset_bytes != core.segments.OffsetInSegment(at) ||
      h.descriptor_bytes != kCellDescriptorBytes || h.payload_blocks > kCellBlocks) {
    co_return absl::OkStatus();
  }
  *cell = {h, core.segments.SegmentOf(at / kLocationUnitBytes),
           std::vector<uint64_t>(bytes.size() / sizeof(uint64_t))};
  std::memcpy(cell->descriptor.data(), bytes.data(), bytes.size());
  co_return absl::OkStatus();
}

Task ScanCells(StoreCore& core, uint32_t segment, std::vector<ScannedBatch>* cells) {
  for (uint32_t i = 0; i < core.segments.cells().segment_cells(); ++i) {
    ScannedBatch cell;
    SP_RETURN_CO(co_await LoadCell(core, core.segments.OffsetOf(segment) + OffsetOfCell(i), &cell));
    if (cell.segment == segment &&
        cell.header.segment_sequence == core.segments[segment].sequence) {
      cells->push_back(std::move(cell));
    }
  }
  co_return core.failure;
}

Task CheckBlock(StoreCore& core, ChunkKey chunk, uint32_t block, IndexEntry entry,
                bool* is_intact) {
  const Buffer bytes = core.pool.Allocate(kBlockBytes);
  const absl::Status read =
      co_await ReadDevice(core.device, entry.location() * kLocationUnitBytes, bytes.span());
  const uint32_t seed = ChecksumSeed(chunk.lineage, chunk.chunk, block, entry.version());
  *is_intact = read.ok() && (Crc32c(bytes.span()) ^ seed) == entry.crc();
  co_return absl::IsDataLoss(read) ? absl::OkStatus() : read;
}

void AddBlocks(const Record& record, uint64_t location, std::vector<ScannedBlock>* blocks) {
  const PayloadPlace place = record.PlaceAt(location);
  if (record.kind == RecordKind::kMoved) {
    const MovedRecord& m = record.moved;
    location = place.LocationOf(0);
    for (const MovedBlock& b : record.moved_blocks) {
      blocks->push_back({{LineageId(m.lineage), ChunkIndex(m.chunk)},
                         LayerId(m.layer),
                         b.block,
                         IndexEntry::Make(Version::FromRaw(b.version), location, b.crc)});
      location += kUnitsPerBlock;
    }
  }
  const EntryRecord& e = record.entry;
  const auto kind = static_cast<EntryKind>(e.entry_kind);
  if (record.kind != RecordKind::kEntry || kind == EntryKind::kEmpty) return;
  const Version version = Version::FromRaw(e.version);
  for (uint32_t i = 0; i < e.block_count; ++i) {
    blocks->push_back({KeyOf(e), LayerId(e.layer), e.first_block + i,
                       kind == EntryKind::kHole
                           ? IndexEntry::Make(version, IndexEntry::kHole, 0)
                           : IndexEntry::Make(version, place.LocationOf(i), record.checksums[i]),
                       static_cast<Arrival>(e.arrival)});
  }
}

}  // namespace storpool::chunkstore
