// Finds fragmented ranges in the index, and copies each to one place, as survivors (design 4.9).
// It works in steps that the store's owner asks for, since only that knows when the disk rests.
//
// A *pass* goes over all chunks, surveys those that small writes or large reads have marked, and
// chooses the worst. These are copied, and the next pass begins.
//
// Invariants: it copies only verified, committed blocks, each layer by itself, and only into space
// that the cleaner does not miss. Nothing that it knows is stored.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <vector>

#include "lib/chunkstore/checkpointer.h"
#include "lib/chunkstore/joined_reads.h"
#include "lib/chunkstore/store_core.h"
#include "lib/chunkstore/survivors.h"

namespace storpool::chunkstore {

class RestDefragmenter {
 public:
  RestDefragmenter(StoreCore& core, Survivors& survivors, Checkpointer& checkpointer)
      : core_(core), survivors_(survivors), checkpointer_(checkpointer) {}

  void Ask(DefragmentOp* op);
  bool busy() const { return op_ != nullptr; }
  // It shares the survivor streams, so the cleaner calls it between rounds.
  Task Step();
  // After the round of cleaning that the step has made necessary, if any.
  void EndStep();

  bool wants_survey() const { return pass_at_ || core_.index.chunks().wants_survey(); }
  bool has_work() const { return left_bytes() > 0 || wants_survey(); }
  uint64_t left_bytes() const;
  uint64_t copied_bytes() const { return copied_bytes_; }  // in this life

 private:
  // The greater goes first.
  struct Choice {
    bool is_read = false;
    uint32_t fragments = 0;  // per range
    ChunkKey key;
    uint64_t serial = 0;
    auto operator<=>(const Choice&) const = default;
  };
  // The data of one layer in a range.
  struct Spread {
    uint32_t fragments = 0;
    LiveBlocks live;                           // one piece
    std::vector<JoinedReads::Extent> extents;  // a block each; the tag indexes `live.blocks`
  };

  bool MayGoOn() const;
  Task ContinuePass();
  void Consider(const Chunk& chunk);
  Task Survey(ChunkKey key, uint64_t serial);
  Task CopyNextRange();
  // Ends in a turn in which `spread` is true of the index. None: no layer below `*layer` is
  // fragmented there.
  Task FindNext(ChunkKey key, uint64_t serial, uint32_t range, uint32_t* layer,
                std::optional<Spread>* spread);
  bool FindLayer(uint64_t strip, uint32_t below, Index::Hold& hold, uint32_t* layer) const;
  bool Collect(const Chunk& chunk, uint32_t range, uint32_t layer, Index::Hold& hold,
               Spread* spread) const;
  Task Copy(Spread spread, const Choice& chunk);
  uint64_t BackgroundBytesWritten() const;

  StoreCore& core_;
  Survivors& survivors_;
  Checkpointer& checkpointer_;
  DefragmentOp* op_ = nullptr;
  Instant step_began_;
  uint64_t written_before_step_ = 0;
  uint64_t logged_before_step_ = 0;
  uint64_t step_bytes_ = 0;  // of the ranges that it has begun: they are left until it ends
  std::optional<ChunkKey> pass_at_;
  std::vector<Choice> chosen_;  // during a pass a heap; then sorted, the next one last
  uint32_t next_range_ = 0;     // of that one
  uint32_t below_layer_ = UINT32_MAX;
  uint64_t copied_bytes_ = 0;
  uint64_t copied_at_checkpoint_ = 0;
};

}  // namespace storpool::chunkstore
