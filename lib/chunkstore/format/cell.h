// Cells: places of one range each, which are reused one by one (docs/internals/disk-format.md
// section 14).
//
// Invariant: a cell's descriptor is that of a batch with one record, under a magic number of its
// own, so that no stream takes it for one of its batches.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

#include "lib/base/types.h"
#include "lib/chunkstore/format/records.h"

namespace storpool::chunkstore {

inline constexpr uint32_t kCellBlocks = 128;
// Fewer blocks of a range are not worth a cell when they are moved.
inline constexpr uint32_t kCellBlocksMin = kCellBlocks / 8 * 7;
inline constexpr uint32_t kCellDescriptorBytes = 4096;
inline constexpr uint32_t kCellBytes = kCellDescriptorBytes + kCellBlocks * kBlockBytes;
inline constexpr uint32_t kBatchCellsMax = kBatchBlocksMax / kCellBlocksMin;
inline constexpr uint32_t kSegmentCellsMax = 64;

// In its segment. The place of the segment's header stays unused.
constexpr uint32_t OffsetOfCell(uint32_t cell) { return 4096 + cell * kCellBytes; }
constexpr uint32_t CellsIn(uint32_t segment_bytes) {
  return (segment_bytes - OffsetOfCell(0)) / kCellBytes;
}

// The blocks of a write before its first whole range, and the number of its whole ranges.
constexpr uint32_t BlocksBeforeRange(uint32_t first_block) {
  return (kCellBlocks - first_block % kCellBlocks) % kCellBlocks;
}
constexpr uint32_t CountWholeRanges(uint32_t first_block, uint32_t blocks) {
  return (blocks - std::min(blocks, BlocksBeforeRange(first_block))) / kCellBlocks;
}

struct CellPlace {        // follows kEntry, kPendingAt or kMoved, once for each range
  uint64_t location = 0;  // of the blocks; 0: they are in the batch, like those of later ranges
  uint64_t segment_sequence = 0;
};
static_assert(sizeof(CellPlace) == 16);

struct CellRow {                           // of kCells
  static constexpr uint32_t kUnknown = 1;  // the counts are not known
  uint32_t segment = 0;
  uint32_t flags = 0;
  std::array<uint8_t, kSegmentCellsMax> indexed_blocks = {};
};
static_assert(sizeof(CellRow) == 72);

// Where the blocks of a record are: in its batch, except for consecutive ranges in cells.
struct PayloadPlace {
  uint64_t location = 0;    // in the batch
  uint32_t cells_from = 0;  // the first block that is in a cell
  uint32_t cell_count = 0;
  std::array<uint64_t, kBatchCellsMax> cells = {};

  uint64_t LocationOf(uint32_t block) const {
    if (block < cells_from) return location + uint64_t{block} * kUnitsPerBlock;
    const uint32_t cell = (block - cells_from) / kCellBlocks;
    if (cell < cell_count) {
      return cells[cell] + uint64_t{(block - cells_from) % kCellBlocks} * kUnitsPerBlock;
    }
    return location + uint64_t{block - cell_count * kCellBlocks} * kUnitsPerBlock;
  }
  // Calls visit(first, count, location) for each adjacent part of the first `blocks`.
  template <class Visit>
  void ForEachPart(uint32_t blocks, Visit visit) const {
    for (uint32_t first = 0, part = 0; first < blocks; ++part) {
      const bool is_last = cell_count == 0 || part > cell_count;
      const uint32_t end = is_last ? blocks : std::min(blocks, cells_from + part * kCellBlocks);
      if (end > first) visit(first, end - first, LocationOf(first));
      first = end;
    }
  }
};

}  // namespace storpool::chunkstore
