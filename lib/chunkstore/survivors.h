// Moves the live blocks of a segment to a survivor stream (design 4.9): reads descriptors, then
// what lives and little else, verifies it against the index (4.12), and writes it from the memory
// it was read into.
//
// Always holds: the index is told of a copy only when that is durable. Nobody replays survivors: a
// victim is kept until a checkpoint knows the new places, so a crash only undoes some cleaning.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Survivors {
 public:
  explicit Survivors(StoreCore& core);

  void BeginRound();
  // One call of these two at a time.
  Task MoveOut(uint32_t segment);
  // Until the index knows all that has been moved.
  Task Drain();

  // Of batches of the survivor streams.
  void OnSealed(const Batch& batch);
  void OnDurable(const Batch& batch);

 private:
  // A segment being cleaned: the next batch of it, and a piece of the device with its descriptor.
  struct Victim {
    uint32_t segment = 0;
    uint64_t at = 0;  // on the device, of the batch
    BatchHeader header;
    uint64_t payload = 0;  // on the device
    Buffer window;
    uint64_t window_at = 0;
    uint32_t window_bytes = 0;  // of the next one
  };
  // Live blocks of one layer of a chunk that lie side by side.
  struct LivePiece {
    MovedRecord record;
    size_t first = 0;  // of LiveBlocks::blocks
    uint64_t at = 0;   // on the device
    uint64_t end() const { return at + uint64_t{record.block_count} * kBlockBytes; }
  };
  struct LiveBlocks {
    std::vector<LivePiece> pieces;
    std::vector<MovedBlock> blocks;
  };

  Task MoveAll(uint32_t segment);
  Task LoadBatch(Victim* victim, bool* valid);
  bool FindLive(const Victim& victim, uint32_t blocks_max, Index::Hold& hold, LiveBlocks* live);
  bool FindLiveIn(MovedRecord named, BlockRange blocks, uint64_t at, uint32_t blocks_max,
                  Index::Hold& hold, LiveBlocks* live);
  Task MoveLive(StreamWriter& to, const Victim& victim, const LiveBlocks& live);
  void Move(StreamWriter& to, const LiveBlocks& live, const LivePiece& piece,
            const Buffer& payload);
  Task AwaitStreams();
  Task TellIndex();
  bool IsAhead() const;

  StoreCore& core_;
  LiveBlocks landed_;  // durable in their new places
  uint64_t freed_bytes_ = 0;       // in this round
  uint64_t log_bytes_before_ = 0;  // it
  // Room to work in.
  Patch patch_;
  uint32_t layers_[kStripBlocks] = {};
};

}  // namespace storpool::chunkstore
