// Reads what segments hold without the help of the index or of a stream's hash chain, for repairs.
//
// Invariants: nothing is written; a damaged descriptor hides only its own batch; a record that is
// found was written by this store, but may have been superseded or voided since.
#pragma once

#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "lib/chunkstore/device_window.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

// Incarnation and log-wide sequence: the order in which the batches of all streams were sealed.
using BatchOrder = std::pair<uint64_t, uint64_t>;

struct ScannedBatch {
  BatchHeader header;
  uint32_t segment = kNoSegment;
  std::vector<uint64_t> descriptor;

  BatchOrder order() const { return {header.incarnation, header.first_sequence}; }
  std::span<const uint8_t> bytes() const {
    return {reinterpret_cast<const uint8_t*>(descriptor.data()),
            descriptor.size() * sizeof(uint64_t)};
  }
};

struct ScannedBlock {
  ChunkKey chunk;
  LayerId layer;
  uint32_t block = 0;  // of the chunk
  IndexEntry entry;
  Arrival arrival = Arrival::kCommitted;
};

// Makes the descriptor of the batch at `at` available in the window. Not valid: none is there, or
// it cannot be read.
Task LoadDescriptor(DeviceWindow& window, uint32_t sector_bytes, uint64_t at, uint64_t limit,
                    BatchHeader* h, bool* valid);
// The valid batches of the segment's latest use.
Task ScanSegment(StoreCore& core, DeviceWindow& window, uint32_t segment,
                 std::vector<ScannedBatch>* batches);
// The cell whose descriptor is at `at`, as a batch; it is left empty if no valid one is there.
Task LoadCell(StoreCore& core, uint64_t at, ScannedBatch* cell);
// The valid cells of a segment that has cells, of its present use.
Task ScanCells(StoreCore& core, uint32_t segment, std::vector<ScannedBatch>* cells);
// Appends the blocks of an entry or of a move whose payload is at `location`.
void AddBlocks(const Record& record, uint64_t location, std::vector<ScannedBlock>* blocks);
// Whether the device has the entry's data at the entry's location.
Task CheckBlock(StoreCore& core, ChunkKey chunk, uint32_t block, IndexEntry entry, bool* is_intact);

}  // namespace storpool::chunkstore
