// Makes segments and cells free that have come through the gate; discards them first, where the
// device says that this is worth it (design 4.10).
//
// Always holds: nothing is written while it is being discarded.
#pragma once

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Reclaimer {
 public:
  explicit Reclaimer(StoreCore& core) : core_(core), discards_(core.device.info().can_discard) {}

  // For as long as the store lives.
  Task Run();
  bool busy() const { return working_ || HasWork(); }

 private:
  bool HasWork() const { return !core_.stopping() && core_.segments.MayRelease(); }
  Task FreeSegment();
  Task FreeCells();
  Task Discard(uint64_t offset_bytes, uint64_t size_bytes);

  StoreCore& core_;
  bool discards_;
  bool working_ = false;
};

}  // namespace storpool::chunkstore
