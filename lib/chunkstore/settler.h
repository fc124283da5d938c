// Works the backlog off: fetches the pages that say what its entries replace, many at a time and in
// the order of their keys, and takes them into the tree. Says when the log must wait (design 4.4).
//
// Always holds: the backlog is bounded, also over many lives.
#pragma once

#include <cstdint>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Settler {
 public:
  explicit Settler(StoreCore& core) : core_(core) {}

  // For as long as the store lives.
  Task Run();
  bool busy() const { return working_ || HasWork(); }
  // What has been replayed is in the backlog now.
  void EndReplay();
  bool HoldsLog() const;

 private:
  bool HasWork() const { return !core_.index.backlog().empty() && !core_.stopping(); }
  Task SettleSome();

  StoreCore& core_;
  PatchKey next_;
  uint64_t replayed_rows_ = 0;
  uint64_t settled_before_ = 0;  // the end of replay
  bool working_ = false;
};

}  // namespace storpool::chunkstore
