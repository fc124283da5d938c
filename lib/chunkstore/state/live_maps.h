// One bit for each block of a segment: whether the index refers to it (design 4.9). The maps are
// never stored, so only segments that were empty in this life can have one.
//
// Invariants: a map is made only for an empty segment, and sees every change after that. The maps
// stay within their limit; a segment may lose its map at any time.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

namespace storpool::chunkstore {

class LiveMaps {
 public:
  explicit LiveMaps(uint32_t segment_blocks) : words_((segment_blocks + 63) / 64) {}

  void Reserve(uint32_t segments) { maps_.reserve(segments); }
  void Resize(uint32_t segments) { maps_.resize(segments); }
  // Drops maps if they take more.
  void Limit(uint64_t bytes);
  // Of the maps alone: the limit does not cover the pointer that each segment has.
  uint64_t memory_bytes() const { return count_ * MapBytes(); }

  bool Has(uint32_t segment) const { return maps_[segment] != nullptr; }
  // For an empty segment. It gets none if that would exceed the limit.
  void Make(uint32_t segment);
  void Drop(uint32_t segment);

  // The index gains or loses an entry for the block. An entry that changes its key is added before
  // the old one is dropped; flipping gives the right bit in either order.
  void Flip(uint32_t segment, uint32_t block) {
    if (Has(segment)) maps_[segment][block / 64] ^= uint64_t{1} << block % 64;
  }
  // These two need a map.
  bool IsSet(uint32_t segment, uint32_t block) const {
    return (maps_[segment][block / 64] >> block % 64 & 1) != 0;
  }
  uint32_t CountSet(uint32_t segment) const;

 private:
  uint64_t MapBytes() const { return (words_ + 2) * sizeof(uint64_t); }  // with the allocator's

  const size_t words_;
  std::vector<std::unique_ptr<uint64_t[]>> maps_;  // by segment
  uint64_t count_ = 0;
  uint64_t limit_bytes_ = 0;
  uint32_t next_to_drop_ = 0;
};

}  // namespace storpool::chunkstore
