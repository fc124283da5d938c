// Checks what `status` and `whatIf` promise. A cluster of a drawn layout grows, shrinks and changes
// its templates. At random moments the run asks what a loss would do, inflicts exactly that loss,
// and compares with what guests see.
//
// Invariant: everything follows from the seed.
#pragma once

#include <cstdint>

#include "absl/status/statusor.h"
#include "lib/sim/site.h"

namespace storpool::sim {

struct LossCounts {
  uint64_t losses = 0;
  uint64_t promises = 0, alarms = 0;  // about a volume, that were compared
};

absl::StatusOr<LossCounts> RunLosses(uint64_t seed, const Seams& seams = {}, bool verbose = false);

}  // namespace storpool::sim
