// Which segment is used for what, how many live blocks each has, and the one gate through which
// a segment becomes free again (design 4.10, R15). Nothing in here walks over all segments, but
// for the opening of a store.
//
// Always holds: a block is live while it is *indexed* (the tree says that it counts) or *held* (by
// a pending entry, the backlog, a table, a move). A segment leaves kClosed only by Release, which
// demands that it became empty before a checkpoint began whose root is durable in both
// superblocks, and that no read refers to it. The log takes only segments that this root announced.
// A segment of cells counts as one of the log, and has no live map, whose bits could be those of a
// cell's next use.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "lib/chunkstore/format/format.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/chunkstore/state/cell_table.h"
#include "lib/chunkstore/state/live_maps.h"
#include "lib/chunkstore/state/place_audit.h"

namespace storpool::chunkstore {

class SegmentTable {
 public:
  // kReleased: through the gate, and about to be discarded.
  enum class State : uint8_t { kFree, kOpen, kClosed, kReleased };
  struct Segment {
    uint64_t sequence = 0;
    uint64_t emptied_in = 0;  // checkpoints begun when it became empty
    uint32_t held_blocks = 0;
    uint32_t readers = 0;
    uint32_t left_blocks = 0;        // live ones that the last cleaning left there
    uint32_t unreadable_blocks = 0;  // of those, not for lack of a commit
    State state = State::kFree;
    StreamId stream = StreamId::kLog;
    bool announced = false;
    bool has_cells = false;
  };

  explicit SegmentTable(const Superblock& superblock);

  uint32_t size() const { return static_cast<uint32_t>(segments_.size()); }
  uint32_t segment_bytes() const { return segment_bytes_; }
  uint32_t segment_blocks() const { return segment_bytes_ / kBlockBytes; }
  uint32_t free_count() const { return free_count_; }
  const Segment& operator[](uint32_t segment) const { return segments_[segment]; }
  uint64_t OffsetOf(uint32_t segment) const {
    return kAreaBytes + uint64_t{segment} * segment_bytes_;
  }
  uint64_t LocationOf(uint32_t segment) const { return OffsetOf(segment) / kLocationUnitBytes; }
  uint32_t OffsetInSegment(uint64_t offset_bytes) const {
    return static_cast<uint32_t>((offset_bytes - kAreaBytes) % segment_bytes_);
  }
  const CellTable& cells() const { return cells_; }
  // Taken from closed segments.
  uint64_t cells_reused() const { return cells_reused_; }
  uint64_t last_sequence() const { return last_sequence_; }
  uint32_t LiveBlocks(uint32_t segment) const {
    return indexed_[segment] + segments_[segment].held_blocks;
  }
  // By segment.
  const std::vector<uint32_t>& indexed() const { return indexed_; }
  uint64_t indexed_blocks() const { return indexed_blocks_; }
  // More was taken from a segment than it had: index and counters on the disk do not agree.
  bool contradicted() const { return contradicted_; }
  uint64_t memory_bytes() const;

  // For tests, before anything is restored. The caller adds the blocks that the checkpoint indexes.
  PlaceAudit& StartAudit() { return *(audit_ = std::make_unique<PlaceAudit>()); }

  // Opening, first of all, until it is true: then there is a row for each segment.
  [[nodiscard]] bool MakeSomeRows();
  // Opening: what the disk says; then which segments are free; at last, that this was all.
  void Restore(uint32_t segment, StreamId stream, uint64_t sequence);
  void RestoreIndexed(uint32_t segment, uint32_t blocks);
  // After its indexed blocks, by the contents. False: the row does not fit the disk.
  [[nodiscard]] bool RestoreCells(CellRow row);
  // A record since then has blocks in the cell.
  void RestoreUseOf(const CellPlace& cell);
  // Sets all counts of indexed blocks to zero, and returns what they were.
  std::vector<uint32_t> ClearIndexed();
  void RestoreAsFree(uint32_t segment);
  void RaiseSequence(uint64_t sequence);
  // ListIfFree follows BeginFreeList, and ListIfUsed EndRestore, for all segments in their order.
  void BeginFreeList(std::span<const uint32_t> announced);
  void ListIfFree(uint32_t segment);
  void EndRestore();
  void ListIfUsed(uint32_t segment);
  // The device has more segments now.
  void Grow(uint32_t segments);

  // Takes a free segment for a stream: its sequence is the highest.
  std::optional<uint32_t> Take(StreamId stream);
  // The same for the index stream, far from `other` if any free segment is.
  std::optional<uint32_t> TakeFarFrom(uint32_t other);
  bool AreFarApart(uint32_t a, uint32_t b) const;
  // No more batches go to it.
  void Close(uint32_t segment);

  // A free cell, in which `blocks` are then held. See CellTable::Take.
  std::optional<CellPlace> TakeCell(uint32_t blocks, bool wants_two, bool may_open_segment);
  // The newest segment of cells stays open until all were taken once, or until this call.
  void CloseCells();
  // A victim must not be filled again.
  void RetireCells(uint32_t segment);

  void AddIndexed(uint64_t location);
  void DropIndexed(uint64_t location);
  // Whether the index refers to the block that was written there while its segment had `sequence`.
  // None: only a lookup can tell.
  std::optional<bool> IsIndexed(uint64_t location, uint64_t sequence) const;
  // Drops the segment's live map if it disagrees with the count of indexed blocks.
  void CheckLiveMap(uint32_t segment);
  void LimitLiveMaps(uint64_t bytes) { live_maps_.Limit(bytes); }
  uint64_t live_map_bytes() const { return live_maps_.memory_bytes(); }
  void AddHeld(uint64_t location, uint32_t blocks);
  void DropHeld(uint64_t location, uint32_t blocks);
  // A location that comes from the disk: does it lie within a segment?
  bool IsInside(uint64_t location, uint32_t blocks) const;
  bool IsOfCell(uint64_t location) const;  // of a cell's first block
  uint32_t SegmentOf(uint64_t location) const;
  void AddReader(uint64_t location) {
    ++segments_[SegmentOf(location)].readers;
    if (audit_ != nullptr) audit_->Read(location, 1);
  }
  void DropReader(uint64_t location);

  // A checkpoint begins: what is empty now may be freed when its root is durable. Returns where the
  // log may go on by that root, at most `count` segments; it takes no others from now on.
  std::vector<uint32_t> BeginCheckpoint(uint32_t count);
  // In the same turn; then as CellTable::FindEmptied.
  CellTable::Snapshot SnapshotCells() { return cells_.BeginCheckpoint(); }
  void FindEmptiedCells(uint32_t segment, const CellTable::Row& then) {
    cells_.FindEmptied(segment, segments_[segment].sequence, then);
  }
  // Its root is durable in both superblocks.
  void CheckpointDurable();
  // Half of what was announced is used up, and a checkpoint could announce more.
  bool WantsAnnouncement() const {
    return announced_.size() <= announced_count_ / 2 && !unannounced_.empty();
  }
  bool HasAnnounced() const { return FindAnnounced() < announced_durable_; }

  bool MayRelease() const { return MayReleaseSegment() || MayReleaseCells(); }
  bool MayReleaseSegment() const { return FindReleasable() != emptied_.end(); }
  // If so: one that may be used again, for Free.
  uint32_t Release();
  void Free(uint32_t released);
  // The same for cells. The mask is empty if their segment has no use for them any more.
  bool MayReleaseCells() const;
  CellTable::Emptied ReleaseCells();
  void FreeCells(const CellTable::Emptied& released);
  // Empty segments that are not free yet.
  uint32_t emptied_count() const { return static_cast<uint32_t>(emptied_.size()); }

  // All of the index stream that are not free.
  const std::vector<uint32_t>& of_index() const { return of_index_; }
  // The emptiest closed segment of the index stream, if a third of all of those is dead.
  std::optional<uint32_t> SparseIndexSegment() const;
  // Cleaning has left live blocks in a segment. If it is the second time, the indexed ones cannot
  // be read: the segment is left alone until one of its blocks is written anew, by a heal or a
  // client. True if that is news.
  bool SetAside(uint32_t segment);
  uint64_t unreadable_blocks() const { return unreadable_blocks_; }
  // Rises with all that may let a segment go, or make one worth cleaning.
  uint64_t changes() const { return changes_; }

 private:
  uint32_t Open(uint32_t segment, StreamId stream);
  void OnLess(uint32_t segment);
  void AuditCells(uint32_t segment, CellTable::Mask cells);
  void RemoveCells(uint32_t segment);
  uint32_t SlotOf(uint32_t segment, uint64_t location) const;
  void Announce(uint32_t segment);
  size_t FindAnnounced() const;
  uint32_t TakeAnnounced(size_t index);
  std::deque<uint32_t>::const_iterator FindReleasable() const;

  std::vector<Segment> segments_;
  std::vector<uint32_t> indexed_;  // apart, since a checkpoint copies it in one turn
  LiveMaps live_maps_;
  CellTable cells_;
  uint32_t open_cells_ = kNoSegment;
  uint64_t cells_reused_ = 0;
  std::unique_ptr<PlaceAudit> audit_;
  uint32_t segment_bytes_;
  uint32_t free_count_;
  std::vector<uint32_t> announced_;   // and not taken since; free, or about to be
  size_t announced_durable_ = 0;      // so many of them by the durable root
  size_t announced_count_ = 0;        // by the newest root
  std::deque<uint32_t> unannounced_;  // all other free ones
  std::deque<uint32_t> emptied_;      // closed and empty, the oldest first
  std::vector<uint32_t> of_index_;    // all of the index stream that are not free
  bool restored_ = false;
  bool contradicted_ = false;
  uint64_t last_sequence_ = 0;
  uint64_t indexed_blocks_ = 0;
  uint64_t unreadable_blocks_ = 0;
  uint64_t changes_ = 0;
  uint64_t checkpoints_begun_ = 0;
  uint64_t checkpoint_durable_ = 0;
};

}  // namespace storpool::chunkstore
