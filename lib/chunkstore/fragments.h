// What counts as fragmented (design 4.9). A *range* is an aligned 512 KiB of a chunk, and its
// *fragments* are the device requests that reading it takes.
#pragma once

#include <cstdint>
#include <span>

#include "lib/chunkstore/joined_reads.h"

namespace storpool::chunkstore {

inline constexpr uint32_t kRangeBlocks = 128;
inline constexpr uint64_t kRangeBytes = uint64_t{kRangeBlocks} * kBlockBytes;
inline constexpr uint32_t kRangesPerChunk = kBlocksPerChunk / kRangeBlocks;
static_assert(kRangesPerChunk == 64, "a chunk keeps a bit for each range");

// `extents` are sorted by location.
inline uint32_t CountFragments(std::span<const JoinedReads::Extent> extents) {
  uint32_t count = 0;
  for (size_t i = 0; i < extents.size(); ++i) {
    count += i == 0 || !JoinedReads::AreNear(extents[i - 1], extents[i]);
  }
  return count;
}

}  // namespace storpool::chunkstore
