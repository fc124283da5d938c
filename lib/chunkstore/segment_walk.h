// Goes through the batches of one segment, and finds the blocks in each to which the index refers.
// It reads small writes in large windows. Large writes tend to die whole, so of those it reads
// descriptors, and the payload that it is asked for.
//
// Always holds: it ends at the first place where no valid batch stands, be that the end of what was
// written or damage. During a call the segment must have a reader (SegmentTable::AddReader).
// Cells count as batches, and a damaged one hides no other. What it has found in a cell is valid
// only as long as that reader stays.
#pragma once

#include <bitset>
#include <cstdint>
#include <optional>
#include <vector>

#include "lib/chunkstore/segment_reader.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

// Live blocks of one layer of a chunk that lie side by side.
struct LivePiece {
  MovedRecord record;
  size_t first = 0;  // of LiveBlocks::blocks
  uint64_t at = 0;   // on the device
  uint64_t end() const { return at + uint64_t{record.block_count} * kBlockBytes; }
  uint64_t LocationOf(uint32_t i) const {
    return at / kLocationUnitBytes + uint64_t{i} * kUnitsPerBlock;
  }
};

struct LiveBlocks {
  std::vector<LivePiece> pieces;
  std::vector<MovedBlock> blocks;

  // Whether block `i` of the piece's payload is what the index says.
  bool IsIntact(const LivePiece& piece, const Buffer& payload, uint32_t i) const;
};

class SegmentWalk {
 public:
  // How it learns which blocks live. A scrub is there to check the index, so it asks the index.
  enum class Evidence : uint8_t { kIndex, kLiveMap };

  SegmentWalk(StoreCore& core, uint32_t segment, Evidence evidence = Evidence::kIndex);

  // A MiB unless it is told.
  void set_window_bytes(uint32_t bytes) { window_bytes_ = bytes; }
  // To the next batch, if one is `found`. Its pieces have at most `blocks_max` blocks.
  Task Next(uint32_t blocks_max, bool* found);
  const LiveBlocks& live() const { return live_; }
  // On the device: behind the last batch that was found.
  uint64_t at() const { return at_; }
  uint32_t segment() const { return segment_; }
  uint64_t sequence() const { return sequence_; }  // of the segment
  // After its end: whether it may have missed a block at this offset of the device.
  bool MayHide(uint64_t at) const;
  bool has_hiding_cells() const { return hiding_cells_.any(); }
  // At the cell of such a block, which may have been written since.
  Task LookAgainAt(uint64_t at);
  uint64_t lookups() const { return lookups_; }

  // The payload of piece `first`, and of those behind it that are worth reading along. An empty
  // one cannot be read.
  Task Read(size_t first, std::vector<Buffer>* payloads);
  // If the next window is likely to be needed. AwaitReadAhead must then precede the walk's end.
  void ReadAhead();
  Task AwaitReadAhead() { return reader_.AwaitReadAhead(); }

 private:
  Task NextBatch(uint32_t blocks_max, bool* found);
  Task NextCell(uint32_t blocks_max, bool* found);
  Task LookAtCell(uint32_t cell, uint32_t blocks_max, bool* found);
  uint32_t CellAt(uint64_t at) const;
  Task LoadBatch(bool* valid);
  bool HasLargeWrite() const;
  bool FindLive(uint32_t blocks_max, Index::Hold& hold);
  bool FindLiveIn(MovedRecord named, BlockRange blocks, uint64_t at, uint32_t blocks_max,
                  Index::Hold& hold);
  std::optional<bool> IsIndexed(uint64_t at) const;
  void AddLive(MovedRecord named, const MovedBlock& block, uint64_t at, uint32_t blocks_max);

  StoreCore& core_;
  const uint32_t segment_;
  const uint64_t sequence_;
  const Evidence evidence_;
  const bool has_cells_;
  uint32_t next_cell_ = 0;
  std::bitset<kSegmentCellsMax> hiding_cells_;
  uint64_t at_;
  uint64_t lookups_ = 0;
  BatchHeader header_;
  uint64_t payload_at_ = 0;
  SegmentReader reader_;
  Buffer descriptor_;
  bool is_among_large_ = false;  // the last batch with payload had a large write
  uint32_t window_bytes_ = kRequestBytesMax;
  LiveBlocks live_;
  // Room to work in.
  Patch patch_;
  uint32_t layers_[kStripBlocks] = {};
};

}  // namespace storpool::chunkstore
