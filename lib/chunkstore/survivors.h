// Moves the live blocks of a segment to a survivor stream (design 4.9), after verifying them
// (4.12).
//
// Always holds: the index is told of a copy only when that is durable. Nobody replays survivors: a
// victim is kept until a checkpoint knows the new places, so a crash only undoes some cleaning.
// Victims that are moved side by side need no more room than one might: they go to one stream, and
// together less of them lives than a segment holds.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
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
  uint64_t lookups() const { return lookups_; }
  // Whether another victim could begin now, and whether this one can.
  bool WantsVictim() const;
  bool MayBegin(uint32_t victim) const;
  // Its end wakes the store; what goes wrong fails the store.
  void Begin(uint32_t victim);
  // Moves one piece that has been read already. While no victim moves.
  Task Rewrite(StreamId stream, const LiveBlocks& live, const Buffer& payload);
  // Until all that have begun are moved, and the index knows it.
  Task Drain();

  // Of batches of the survivor streams.
  void OnSealed(const Batch& batch);
  void OnDurable(const Batch& batch);

 private:
  struct Moving {
    uint32_t victim = 0;
    Task task;
  };

  // Where the blocks of a record were copied from.
  struct Origin {
    uint64_t location = 0;
    uint64_t sequence = 0;  // of that segment; 0: it is not known
  };

  size_t CountMoving() const;
  StreamId StreamFor(uint32_t victim) const;
  Task MoveOut(uint32_t segment);
  Task MoveAll(uint32_t segment, SegmentWalk& victim);
  bool IsWorthJoining(const SegmentWalk& victim) const;
  Task MoveJoined(StreamWriter& to, SegmentWalk& victim, bool* is_moved);
  Task MoveLive(StreamWriter& to, SegmentWalk& victim);
  std::vector<uint32_t> Move(StreamWriter& to, const LiveBlocks& live, const LivePiece& piece,
                             const Buffer& payload, uint64_t sequence);
  uint32_t Append(StreamWriter& to, MovedRecord record, const MovedBlock* blocks,
                  const Buffer& payload, Origin origin);
  bool MayLeaveDamage(const SegmentWalk& victim);
  Task MoveDamaged(StreamWriter& to, const SegmentWalk& victim, const LivePiece& piece, uint32_t i);
  std::deque<Origin>& OriginsOf(StreamId stream);
  Task SubmitFullBatches(StreamWriter& to);
  Task AwaitStreams();
  Task TellIndex();
  bool TellStrip(const MovedRecord& record, uint64_t location, Origin origin,
                 std::span<const MovedBlock> blocks, uint32_t* next, Index::Hold& hold);
  uint64_t DueBytes() const;
  bool IsAhead() const;
  void PauseIfDue();
  void OnPauseEnded();

  StoreCore& core_;
  std::array<Moving, 4> moving_;
  std::array<std::deque<Origin>, 2> origins_;  // by stream: of its records that are not durable
  LiveBlocks landed_;                          // durable in their new places
  std::vector<Origin> landed_origins_;         // by piece
  std::map<uint32_t, uint64_t> with_damage_;   // victims in which it was left, and their sequences
  uint64_t lookups_ = 0;
  uint64_t freed_before_bytes_ = 0;
  uint64_t freed_bytes_ = 0;       // in this round
  uint64_t log_bytes_before_ = 0;  // it
  uint64_t round_bytes_ = 0;       // what it is to gain
  Instant working_since_;
  env::Timer pause_;
  Patch patch_;  // room to work in
};

}  // namespace storpool::chunkstore
