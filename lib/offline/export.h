// The bytes of a volume or snapshot, from offline disks, through all its layers and foreign
// parents.
//
// Always holds: a chunk of a lineage is read from one disk, so it is of one instant; others only
// stand in for a damaged block, with its very version. What is neither written nor in a gap is
// zeroes.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "lib/offline/catalog.h"

namespace storpool::offline {

struct Gap {
  enum class Why : uint8_t {
    kMissing,  // none of the disks has it; nothing is written there
    kDamaged,  // on all that have it; likewise
    kMayBeOld,
  };
  Why why = Why::kMissing;
  uint64_t offset_bytes = 0;
  uint64_t size_bytes = 0;

  bool operator==(const Gap&) const = default;
};

// Each byte once at most.
using WriteBytes = std::function<absl::Status(uint64_t offset_bytes, std::span<const uint8_t>)>;

// `layer` is in the line. Gaps come in order; an error is one of `write`.
absl::StatusOr<std::vector<Gap>> Export(const Loop& loop, const Catalog& catalog,
                                        const model::Line& line, LayerId layer,
                                        const WriteBytes& write, const Progress& progress);

}  // namespace storpool::offline
