// Memory that the open stores of a process divide evenly, so that disks can come and go while it
// runs (design 4.4). Only their page caches follow it: the limits that bound recovery do not.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>

#include "lib/chunkstore/chunk_store.h"

namespace storpool::chunkstore {

// Thread-safe.
class SharedBudget {
 public:
  // Stores grow beyond their own budgets up to `target_bytes` in total, and shrink below them to
  // stay within `limit_bytes`.
  SharedBudget(uint64_t target_bytes, uint64_t limit_bytes)
      : target_bytes_(target_bytes), limit_bytes_(limit_bytes) {}

  void Join() { ++stores_; }
  void Leave() { --stores_; }
  // For a store that has joined.
  uint64_t ShareBytes(uint64_t own_budget_bytes) const {
    const uint64_t stores = stores_.load(std::memory_order_relaxed);
    const uint64_t wanted_bytes = std::max(own_budget_bytes, target_bytes_ / stores);
    return std::max(kBudgetBytesMin, std::min(wanted_bytes, limit_bytes_ / stores));
  }

 private:
  const uint64_t target_bytes_;
  const uint64_t limit_bytes_;
  std::atomic<uint64_t> stores_ = 0;
};

}  // namespace storpool::chunkstore
