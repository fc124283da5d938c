// What nodes, clients and metadata agree on about stalls (design 6.7).
#pragma once

#include <algorithm>
#include <cstdint>

#include "lib/base/types.h"

namespace storpool::control {

// A guest's request that takes longer is reported.
inline constexpr Duration kLongWait = Duration::Seconds(1);
// Shorter delays of a reactor, a drive or a link explain nothing. Timers and pings sample a stall,
// so one of a second may be measured as little more than this.
inline constexpr Duration kDelayMin = Duration::Millis(200);
// SlowDisk.enough_us of a disk that is set aside for stalls. From this value on, its node watches
// for single stalls, and for long enough to see the next one.
inline constexpr Duration kStallProbeLimit = Duration::Millis(400);
// As SlowDisk.enough_us: the disk is needed, and is to return however slow it is.
inline constexpr uint32_t kAnySpeedUs = UINT32_MAX;

inline uint32_t MillisOf(Duration time) {
  return static_cast<uint32_t>(std::clamp<int64_t>(time.millis(), 0, UINT32_MAX));
}

}  // namespace storpool::control
