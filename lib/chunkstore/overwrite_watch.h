// Narrows and ends uncertain ranges as they are overwritten, trimmed or deleted (design 4.19).
//
// Invariant: a block leaves its range only when no layer can read a lost entry of it any more.
#pragma once

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class OverwriteWatch {
 public:
  explicit OverwriteWatch(StoreCore& core)
      : core_(core), timer_(core.reactor, [this] { core_.Wake(); }) {}

  // Until no range is left: new ones arise only while a store opens.
  Task Run();

 private:
  // False: pages are missing.
  bool Narrow(ChunkKey key, Index::Hold& hold);

  StoreCore& core_;
  env::Timer timer_;
};

}  // namespace storpool::chunkstore
