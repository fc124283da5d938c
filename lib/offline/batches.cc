#include "lib/offline/batches.h"

#include <algorithm>
#include <cstring>
#include <vector>

namespace storpool::offline {
namespace {

struct FoundCell {
  uint64_t offset_bytes = 0;
  chunkstore::BatchHeader header;
  Buffer descriptor;
};

// Those of the segment's latest use for cells.
absl::StatusOr<std::vector<FoundCell>> FindCells(OfflineDisk& disk, uint32_t segment) {
  const chunkstore::Superblock& super = disk.superblock();
  std::vector<FoundCell> cells;
  if ((super.extension.features & chunkstore::SuperblockExtension::kCells) == 0) return cells;
  uint64_t latest = 0;
  for (uint32_t i = 0; i < chunkstore::CellsIn(super.segment_bytes); ++i) {
    const uint64_t at = chunkstore::SegmentOffset(super, segment) + chunkstore::OffsetOfCell(i);
    const absl::StatusOr<Buffer> bytes = disk.ReadBytes(at, chunkstore::kCellDescriptorBytes);
    if (!bytes.ok()) return bytes.status();
    chunkstore::BatchHeader header;
    if (chunkstore::ParseBatchHeader(bytes->span(), &header, chunkstore::BatchHeader::kCellMagic)
            .ok() &&
        header.store == super.store && header.offset_bytes == chunkstore::OffsetOfCell(i)) {
      cells.push_back({at, header, *bytes});
      latest = std::max(latest, header.segment_sequence);
    }
  }
  std::erase_if(cells, [=](const FoundCell& c) { return c.header.segment_sequence != latest; });
  return cells;
}

}  // namespace

absl::Status VisitBatches(OfflineDisk& disk, uint32_t segment,
                          const std::function<void(const FoundBatch&)>& visit) {
  const chunkstore::Superblock& super = disk.superblock();
  const uint64_t begin = chunkstore::SegmentOffset(super, segment);
  const uint64_t end = begin + super.segment_bytes;
  absl::StatusOr<Buffer> bytes = disk.ReadBytes(begin, super.sector_bytes);
  if (!bytes.ok()) return bytes.status();
  chunkstore::SegmentHeader use;
  std::memcpy(&use, bytes->data(), sizeof use);
  if (!chunkstore::IsValid(use, super.store)) use.segment_sequence = 0;
  const absl::StatusOr<std::vector<FoundCell>> cells = FindCells(disk, segment);
  if (cells.ok() && !cells->empty() &&
      cells->front().header.segment_sequence > use.segment_sequence) {
    for (const FoundCell& cell : *cells) {
      visit({cell.offset_bytes, cell.offset_bytes + cell.descriptor.size(), cell.header,
             cell.descriptor.span()});
    }
    return absl::OkStatus();
  }
  if (use.segment_sequence == 0) return cells.status();
  for (uint64_t at = begin + super.sector_bytes; at < end;) {
    chunkstore::BatchHeader header;
    bytes = disk.ReadBytes(at, super.sector_bytes);
    if (!bytes.ok() || !chunkstore::LooksLikeBatch(bytes->span(), &header)) break;
    const uint64_t padded = chunkstore::RoundUp(header.descriptor_bytes, super.sector_bytes);
    if (padded > end - at) break;
    if (padded > super.sector_bytes) bytes = disk.ReadBytes(at, padded);
    if (!bytes.ok() || !chunkstore::ParseBatchHeader(bytes->span(), &header).ok() ||
        header.store != super.store || header.segment_sequence != use.segment_sequence ||
        header.offset_bytes != at - begin) {
      break;
    }
    visit({at, at + padded, header, bytes->span().first(header.descriptor_bytes)});
    at += padded + uint64_t{header.payload_blocks} * kBlockBytes;
  }
  return bytes.ok() ? cells.status() : bytes.status();
}

}  // namespace storpool::offline
