// The memory budget that all network front ends of a client share.
//
// Usage is read from the buffer pool, so it includes requests in flight and unsent replies. A
// connection may take only a part of what is still free. Slow readers and connections to a stalled
// volume therefore slow down first, and leave memory for the others.
#pragma once

#include <cstdint>

#include "lib/base/buffer.h"

namespace storpool::block {

inline constexpr uint64_t kMemoryBudgetBytes = uint64_t{512} << 20;
// The part of it that only a connection without other requests may use.
inline constexpr uint64_t kMemoryReserveBytes = uint64_t{192} << 20;

// Whether a connection that holds `held_bytes` may start a request that needs `cost_bytes`.
inline bool FitsMemoryBudget(const BufferPool& pool, uint64_t held_bytes, uint64_t cost_bytes) {
  const uint64_t needed_free =
      held_bytes == 0 ? 4 * cost_bytes : kMemoryReserveBytes + held_bytes + cost_bytes;
  return pool.bytes_in_use() + needed_free <= kMemoryBudgetBytes;
}

}  // namespace storpool::block
