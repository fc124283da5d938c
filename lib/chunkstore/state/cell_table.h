// How many indexed blocks each cell has, and which cells are free (design 4.22). Part of the
// SegmentTable, which tells it of every change.
//
// Invariants: a cell becomes free only if a checkpoint's snapshot shows it without indexed blocks
// and its segment without held ones, and only after that checkpoint is durable. Where a count may
// be wrong, or the segment is retired, no cell becomes free.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "lib/chunkstore/format/cell.h"

namespace storpool::chunkstore {

class CellTable {
 public:
  using Mask = uint64_t;  // a bit for each cell of a segment

  struct Row {
    std::array<uint8_t, kSegmentCellsMax> indexed_blocks = {};
    Mask used = 0;  // taken, and not found empty since
    Mask free = 0;
    uint32_t held_blocks = 0;  // of the whole segment
    bool has_cells = false;
    bool is_counted = true;
    bool is_retired = false;
  };
  // Pages are copied when they change, so a snapshot of a large drive takes no time.
  static constexpr uint32_t kPageRows = 64;
  using Page = std::array<Row, kPageRows>;
  using Snapshot = std::vector<std::shared_ptr<const Page>>;  // null: none of them has cells

  struct Cell {
    uint32_t segment = 0;
    uint32_t index = 0;
  };
  struct Emptied {
    uint32_t segment = 0;
    uint64_t sequence = 0;
    Mask cells = 0;
  };

  explicit CellTable(uint32_t segment_bytes) : segment_cells_(CellsIn(segment_bytes)) {}

  uint32_t segment_cells() const { return segment_cells_; }
  uint64_t free_count() const { return free_count_; }
  // An estimate of the cells that a checkpoint would free.
  uint64_t emptied_count() const { return emptied_count_; }
  uint32_t held_segments() const { return held_segments_; }  // that have held blocks
  uint64_t memory_bytes() const;
  // Of a segment that has cells.
  const Row& operator[](uint32_t segment) const {
    return (*pages_[segment / kPageRows])[segment % kPageRows];
  }

  // Cells without indexed blocks that large writes may get.
  uint32_t CountEmpty(uint32_t segment) const;

  // A free segment gets cells, all free.
  void Add(uint32_t segment);
  // Opening: all count as used until a checkpoint has looked at them.
  void Restore(const CellRow& stored, uint32_t held_blocks);
  void ClearCounts();
  // No more of its cells are given out.
  void Retire(uint32_t segment);
  void Remove(uint32_t segment);

  // `offset_bytes`: of the block, in its segment.
  void AddIndexed(uint32_t segment, uint32_t offset_bytes);
  void DropIndexed(uint32_t segment, uint32_t offset_bytes);
  void SetHeld(uint32_t segment, uint32_t blocks);

  // If free_count() is not zero. With `wants_two`, the next call gives the cell behind it if it
  // can.
  Cell Take(bool wants_two);

  Snapshot CopyRows() const { return {pages_.begin(), pages_.end()}; }
  Snapshot BeginCheckpoint();
  // For each segment that had live blocks in the snapshot: its empty cells await this checkpoint.
  void FindEmptied(uint32_t segment, uint64_t sequence, const Row& then);
  void CheckpointDurable() { durable_ = emptied_.size(); }
  using IsRead = absl::FunctionRef<bool(uint32_t segment)>;
  bool MayRelease(IsRead is_read) const { return FindReleasable(is_read) < durable_; }
  // If MayRelease: cells that may be used again, for Free.
  Emptied Release(IsRead is_read);
  void Free(uint32_t segment, Mask cells);

 private:
  Row& Change(uint32_t segment);
  uint8_t* CountAt(Row& row, uint32_t offset_bytes) const;
  size_t FindReleasable(IsRead is_read) const;

  const uint32_t segment_cells_;
  std::vector<std::shared_ptr<Page>> pages_;
  uint64_t page_count_ = 0;
  std::deque<uint32_t> with_free_;  // or that had some
  std::optional<Cell> second_;      // of a pair
  std::deque<Emptied> emptied_;     // the oldest first
  size_t durable_ = 0;              // so many of them by a durable checkpoint
  uint64_t free_count_ = 0;
  uint64_t emptied_count_ = 0;
  uint32_t held_segments_ = 0;
};

}  // namespace storpool::chunkstore
