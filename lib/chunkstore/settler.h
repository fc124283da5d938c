// Works the backlog off: fetches the pages that say what its entries replace, many at a time and in
// the order of their keys, and takes them into the tree. Says when the log must wait (design 4.4).
// Beside clients it lets small writes *gather* there, too: neighbours share most of what a lookup
// fetches into the processor's cache, and no answer waits for one.
//
// Always holds: the backlog is bounded, also over many lives.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Settler {
 public:
  explicit Settler(StoreCore& core);

  // For as long as the store lives.
  Task Run();
  bool busy() const { return working_ || HasWork(); }
  // What has been replayed is in the backlog now.
  void EndReplay();
  bool HoldsLog() const;
  // Clients write: the index gathers, unless so little is free that they could miss what it holds.
  void Gather(uint64_t free_bytes);
  void EndGathering();
  // Before a stop: what has gathered and needs no read now would need one after the next opening.
  Task SettleCached();

 private:
  bool HasWork() const;
  void SettleSome(Index::Hold& hold, std::vector<PatchKey>* waiting);

  StoreCore& core_;
  const uint64_t gathered_rows_max_;
  PatchKey next_;
  uint64_t replayed_rows_ = 0;
  uint64_t settled_before_ = 0;  // the end of replay
  bool working_ = false;
};

}  // namespace storpool::chunkstore
