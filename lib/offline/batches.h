// What stands in a segment, in the order in which it was written, whether it still counts or not.
// It needs no store, so it shows a disk that does not open, too.
//
// Always holds: it ends at the first place where no valid batch of the segment's present use is.
// Cells count as batches, in the order of their places; an invalid one hides no other.
#pragma once

#include <cstdint>
#include <functional>
#include <span>

#include "lib/chunkstore/format/format.h"
#include "lib/offline/offline_disk.h"

namespace storpool::offline {

struct FoundBatch {
  uint64_t offset_bytes = 0;  // on the device, as the next
  uint64_t payload_offset_bytes = 0;
  chunkstore::BatchHeader header;
  std::span<const uint8_t> descriptor;  // for a RecordReader; valid during the call
};

absl::Status VisitBatches(OfflineDisk& disk, uint32_t segment,
                          const std::function<void(const FoundBatch&)>& visit);

}  // namespace storpool::offline
