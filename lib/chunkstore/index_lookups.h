// Answers questions about committed entries that may have to wait for index pages.
//
// Invariants: no payload is read; a callback never runs within the call, and not at all if the
// store fails or closes first.
#pragma once

#include <cstdint>
#include <list>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class IndexLookups {
 public:
  explicit IndexLookups(StoreCore& core) : core_(core) {}

  // As in ChunkStore.
  void FindLastLayer(ChainId chain, LineageId lineage, absl::AnyInvocable<void(LayerId)> done);
  void CountNewBlocks(const Place& place, absl::AnyInvocable<void(uint32_t)> done);
  bool busy() const;

 private:
  bool MayAnswer() const { return core_.ok() && !core_.closing; }
  void Start(Task task);
  Task Run(Task lookup);
  Task RunFindLastLayer(ChainId chain, LineageId lineage, absl::AnyInvocable<void(LayerId)> done);
  Task RunCountNewBlocks(Place place, absl::AnyInvocable<void(uint32_t)> done);
  // Visits all layers of one strip of a chunk. It may visit a patch twice.
  Task WalkStrip(ChunkKey key, uint32_t strip, Tree::Visitor visit);

  StoreCore& core_;
  std::list<Task> tasks_;
};

}  // namespace storpool::chunkstore
