// Moves the live blocks of a segment to a survivor stream (design 4.9): verifies them against the
// index (4.12), and writes them from the memory they were read into.
//
// Always holds: the index is told of a copy only when that is durable. Nobody replays survivors: a
// victim is kept until a checkpoint knows the new places, so a crash only undoes some cleaning.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/chunkstore/segment_walk.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Survivors {
 public:
  explicit Survivors(StoreCore& core);

  void BeginRound();
  // In all rounds of this life.
  uint64_t freed_bytes() const { return freed_before_bytes_ + freed_bytes_; }
  // One call of these two at a time.
  Task MoveOut(uint32_t segment);
  // Until the index knows all that has been moved.
  Task Drain();

  // Of batches of the survivor streams.
  void OnSealed(const Batch& batch);
  void OnDurable(const Batch& batch);

 private:
  Task MoveAll(uint32_t segment);
  Task MoveLive(StreamWriter& to, SegmentWalk& victim);
  void Move(StreamWriter& to, const LiveBlocks& live, const LivePiece& piece,
            const Buffer& payload);
  Task AwaitStreams();
  Task TellIndex();
  bool IsAhead() const;

  StoreCore& core_;
  LiveBlocks landed_;  // durable in their new places
  uint64_t freed_before_bytes_ = 0;
  uint64_t freed_bytes_ = 0;       // in this round
  uint64_t log_bytes_before_ = 0;  // it
  Patch patch_;                    // room to work in
};

}  // namespace storpool::chunkstore
