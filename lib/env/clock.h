// Time as logic sees it. Only real-world leaves and the simulator implement it (design 7).
#pragma once

#include <cstdint>

#include "lib/base/types.h"

namespace storpool::env {

class Clock {
 public:
  virtual ~Clock() = default;
  // Never goes back; counts suspension of the machine, or a lease would outlive it. Any thread.
  virtual Instant Now() const = 0;
  // Seconds since 1970, for people only: no promise and no order depends on it.
  virtual int64_t WallSeconds() const = 0;
  // For how long the calling thread has been ready to run, and got no processor.
  virtual Duration WaitedForProcessor() const { return {}; }
};

}  // namespace storpool::env
