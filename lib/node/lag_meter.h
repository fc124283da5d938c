// Measures how late a reactor's timers fire, which is also how long a message waits for it,
// whatever keeps it from running: a hypervisor, swapping, a CPU quota (design 6.7).
//
// Invariant: it wakes the reactor only for a short time after Sample.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "lib/env/reactor.h"

namespace storpool::node {

class LagMeter {
 public:
  explicit LagMeter(env::Reactor& reactor)
      : reactor_(reactor), timer_(reactor, [this] { OnTimer(); }) {}

  // Takes samples during the next second.
  void Sample() {
    until_ = reactor_.Now() + Duration::Seconds(1);
    if (!timer_.active()) Arm();
  }
  // The mean since the last call; zero only if there was no sample.
  Duration Take() {
    if (samples_ == 0) return {};
    return std::max(std::exchange(sum_, {}) / std::exchange(samples_, 0), Duration::Nanos(1));
  }
  // Of the samples since the last call.
  Duration TakeLongest() { return std::exchange(longest_, {}); }

 private:
  // Intervals vary, so that they cannot fall into step with periodic stalls.
  void Arm() {
    jitter_ms_ = (jitter_ms_ + 37) % 61;
    timer_.StartIn(Duration::Millis(10 + jitter_ms_));
  }
  void OnTimer() {
    sum_ = sum_ + (reactor_.Now() - timer_.at());
    ++samples_;
    longest_ = std::max(longest_, reactor_.Now() - timer_.at());
    if (reactor_.Now() < until_) Arm();
  }

  env::Reactor& reactor_;
  env::Timer timer_;
  Instant until_;
  int64_t jitter_ms_ = 0;
  int64_t samples_ = 0;
  Duration sum_;
  Duration longest_;
};

}  // namespace storpool::node
