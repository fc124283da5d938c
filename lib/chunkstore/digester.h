// Computes the digests of chunks that were written before their disk changed to format 3, beside
// I/O (design 4.18). All other digests are kept up to date entry by entry.
//
// Invariant: a digest is marked as known only when it covers all that the tree has of its chunk.
#pragma once

#include "lib/chunkstore/checkpointer.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Digester {
 public:
  Digester(StoreCore& core, Checkpointer& checkpointer)
      : core_(core), checkpointer_(checkpointer) {}

  // One pass over all chunks. It ends early when the store closes.
  Task Run();

 private:
  Task Sum(ChunkKey key, uint64_t serial);

  StoreCore& core_;
  Checkpointer& checkpointer_;
};

}  // namespace storpool::chunkstore
