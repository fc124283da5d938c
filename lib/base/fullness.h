// How full a disk is. Findings, lists and the dashboard all show this one figure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "lib/base/limits.h"

namespace storpool {

// It can reserve no more space for writes.
inline bool IsFull(uint64_t usable_bytes, uint64_t free_bytes) {
  return usable_bytes > 0 && free_bytes < kCreditPieceBytesMax;
}

// Space that chains have reserved for their next writes is not used yet. 100 only if it is full; 0
// if its size is not known.
inline uint32_t UsedPercent(uint64_t usable_bytes, uint64_t stored_bytes, uint64_t free_bytes) {
  if (usable_bytes == 0) return 0;
  if (IsFull(usable_bytes, free_bytes)) return 100;
  const double share = static_cast<double>(stored_bytes) / static_cast<double>(usable_bytes);
  return static_cast<uint32_t>(std::min(share * 100, 99.0));
}

}  // namespace storpool
