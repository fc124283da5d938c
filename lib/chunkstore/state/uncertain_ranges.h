// Ranges of chunks in which the index may lack entries, since a lost table could not be rebuilt
// with certainty (design 4.19).
//
// Invariants: in such a range only entries above its version are ever read; its chunk stays in the
// chunk table, even without entries, so that resyncs and exports come across it.
#pragma once

#include <map>
#include <span>

#include "lib/base/block_lookup.h"
#include "lib/chunkstore/state/chunk_table.h"

namespace storpool::chunkstore {

// The smallest range that contains both.
BlockRange HullOf(BlockRange a, BlockRange b);

class UncertainRanges {
 public:
  struct Range {
    ChainId chain;
    BlockRange blocks;
    Version up_to;
    bool is_new = false;  // found by this opening, so later than all of the log that it replays
  };

  explicit UncertainRanges(ChunkTable& chunks) : chunks_(chunks) {}

  const std::map<ChunkKey, Range>& all() const { return ranges_; }
  const Range* Find(const ChunkKey& chunk) const {
    const auto it = ranges_.find(chunk);
    return it == ranges_.end() ? nullptr : &it->second;
  }
  // Turns the results of a lookup that may be out of date into kDamaged.
  void FailResults(const ChunkKey& chunk, BlockRange blocks, std::span<BlockResult> results) const;

  // Widens the range that the chunk has already.
  void Add(const ChunkKey& chunk, Range range);
  void Restore(const UncertainRecord& record);
  // Only `blocks` of the chunk's range are still uncertain; none ends it.
  void Narrow(ChunkKey chunk, BlockRange blocks);
  void OnResynced(const ChunkKey& chunk, bool replay);
  // Both before the chunks are dropped.
  void DropChain(ChainId chain);
  void DropLineage(LineageId lineage);
  void Split(TableId table, uint32_t chains) {
    for (auto& [chunk, range] : ranges_) {
      if (range.chain.table() == table) range.chain = ChainOf(chunk, table, chains);
    }
  }

 private:
  ChunkTable& chunks_;
  std::map<ChunkKey, Range> ranges_;
};

}  // namespace storpool::chunkstore
