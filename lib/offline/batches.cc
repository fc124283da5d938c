#include "lib/offline/batches.h"

#include <cstring>

namespace storpool::offline {

absl::Status VisitBatches(OfflineDisk& disk, uint32_t segment,
                          const std::function<void(const FoundBatch&)>& visit) {
  const chunkstore::Superblock& super = disk.superblock();
  const uint64_t begin = chunkstore::SegmentOffset(super, segment);
  const uint64_t end = begin + super.segment_bytes;
  absl::StatusOr<Buffer> bytes = disk.ReadBytes(begin, super.sector_bytes);
  if (!bytes.ok()) return bytes.status();
  chunkstore::SegmentHeader use;
  std::memcpy(&use, bytes->data(), sizeof use);
  if (!chunkstore::IsValid(use, super.store)) return absl::OkStatus();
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
  return bytes.status();
}

}  // namespace storpool::offline
