// Sums up what the index has of a chunk, for the comparison of mirrors (design 4.15).
//
// Always holds: each part of a summary is of one instant, and all are by one line; it reads no
// payload; callbacks never run from within the call.
#pragma once

#include <cstdint>
#include <list>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Summarizer {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<ChunkSummary>)>;

  explicit Summarizer(StoreCore& core) : core_(core) {}

  void Summarize(ChainId chain, const ChunkKey& chunk, Done done);
  bool busy() const { return running_ > 0; }

 private:
  Task Run(ChainId chain, ChunkKey key, Done done);
  Task Fill(ChainId chain, ChunkKey key, ChunkSummary* summary);
  const model::Line* LivingLineOf(LineageId lineage) const;

  StoreCore& core_;
  uint32_t running_ = 0;
  std::list<Task> tasks_;
};

}  // namespace storpool::chunkstore
