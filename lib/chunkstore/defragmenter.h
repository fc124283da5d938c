// On a hard disk, writes fragmented ranges that clients have read to one place, as survivors
// (design 4.9). The next read of the range then takes one seek. A disk counts as a hard disk by how
// long such reads take, since virtual disks only claim to rotate. On any disk, large reads mark the
// fragmented ranges that they meet for rest_defragmenter.h.
//
// Invariants: it takes only verified, committed blocks, and only space that the cleaner does not
// miss. What it has no time, memory or space for stays where it is. Each layer is judged and
// written by itself, so that reads of a snapshot and of its volume do not undo each other's work.
#pragma once

#include <cstdint>
#include <deque>
#include <span>

#include "lib/chunkstore/joined_reads.h"
#include "lib/chunkstore/store_core.h"
#include "lib/chunkstore/survivors.h"

namespace storpool::chunkstore {

class Defragmenter {
 public:
  Defragmenter(StoreCore& core, Survivors& survivors) : core_(core), survivors_(survivors) {}

  // A read of committed blocks has been verified. `extents` are sorted by location, and their tags
  // index op.results. The device was asked at `began`.
  void OnRead(const ReadOp& op, std::span<const JoinedReads::Extent> extents, Instant began);
  bool busy() const { return is_writing_ || !queue_.empty(); }
  // Writes what is queued. It shares the survivor streams, so the cleaner calls it between rounds.
  Task Write();
  void Clear();
  uint64_t written_bytes() const { return written_bytes_; }  // in this life

 private:
  struct Copy {
    LiveBlocks live;  // one piece
    Buffer payload;
  };

  void MarkRanges(const ReadOp& op, std::span<const JoinedReads::Extent> extents);
  bool HasSeeked(std::span<const JoinedReads::Extent> extents, Instant began);
  bool MayWrite() const;
  void Enqueue(const ReadOp& op, LayerId layer, std::span<const uint32_t> indexes);

  StoreCore& core_;
  Survivors& survivors_;
  std::deque<Copy> queue_;
  uint64_t queued_bytes_ = 0;
  uint64_t written_bytes_ = 0;
  bool is_writing_ = false;
  // Of recent fragmented reads: their seeks, and the time that they have kept the drive busy.
  int64_t seeks_ = 0;
  Duration seek_time_;
  Instant last_read_ended_;
};

}  // namespace storpool::chunkstore
