// What a mirror's index has of a chunk, in short: mirrors compare these instead of their data
// (design 4.15).
//
// Always holds: two summaries are said to differ only where both mirrors have committed all that
// either has there, so writes under way are never taken for a difference.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "lib/base/limits.h"
#include "lib/base/types.h"

namespace storpool {

struct ChunkSummary {
  static constexpr uint32_t kPartBlocks = 64;
  static constexpr uint32_t kParts = kBlocksPerChunk / kPartBlocks;
  // The highest version of a part in which layers are being handed over (4.8).
  static constexpr Version kUnsettled = Version::FromRaw(UINT64_MAX);

  struct Part {
    Version highest;   // of its entries in all layers, holes too
    uint64_t sum = 0;  // over layer, block, version and checksum of each that is data
  };

  LineVersion line_version;  // by which its layers were read
  Version committed;         // of its chain: nothing up to here is missing
  std::vector<Part> parts;   // kParts; none: the mirror cannot say now

  bool IsComparableWith(const ChunkSummary& other) const {
    return !parts.empty() && parts.size() == other.parts.size() &&
           line_version == other.line_version;
  }
  // These two need comparable summaries.
  bool DiffersIn(uint32_t part, const ChunkSummary& other) const {
    const bool is_committed = std::max(parts[part].highest, other.parts[part].highest) <=
                              std::min(committed, other.committed);
    return is_committed && parts[part].sum != other.parts[part].sum;
  }
  // The first block of the first part that differs.
  std::optional<uint32_t> FirstDifference(const ChunkSummary& other) const {
    for (uint32_t i = 0; i < parts.size(); ++i) {
      if (DiffersIn(i, other)) return i * kPartBlocks;
    }
    return std::nullopt;
  }
};

}  // namespace storpool
