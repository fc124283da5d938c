#include "lib/chunkstore/state/live_maps.h"

#include <bit>

namespace storpool::chunkstore {

void LiveMaps::Limit(uint64_t bytes) {
  limit_bytes_ = bytes;
  while (memory_bytes() > limit_bytes_) {
    next_to_drop_ = (next_to_drop_ + 1) % maps_.size();
    Drop(next_to_drop_);
  }
}

void LiveMaps::Make(uint32_t segment) {
  if (Has(segment) || memory_bytes() + MapBytes() > limit_bytes_) return;
  maps_[segment] = std::make_unique<uint64_t[]>(words_);
  ++count_;
}

void LiveMaps::Drop(uint32_t segment) {
  if (Has(segment)) --count_;
  maps_[segment] = nullptr;
}

uint32_t LiveMaps::CountSet(uint32_t segment) const {
  uint32_t count = 0;
  for (size_t i = 0; i < words_; ++i) count += std::popcount(maps_[segment][i]);
  return count;
}

}  // namespace storpool::chunkstore
