// Decides for how long a reactor polls before it sleeps. Polling saves the time of a wake-up, and
// costs a core.
//
// Invariant: it polls only while work keeps arriving within the window, so an idle or lightly
// loaded reactor sleeps as if it did not poll.
#pragma once

#include <algorithm>

#include "lib/base/types.h"

namespace storpool::env {

class Polling {
 public:
  // With `needs_own_core` it pauses whenever other threads want the core.
  Polling(Duration window, bool needs_own_core)
      : window_(window), needs_own_core_(needs_own_core) {}

  Duration WindowAt(Instant now) const {
    return misses_ < kMissesMax && now >= paused_until_ ? window_ : Duration();
  }

  // Work has arrived after so long, whether the reactor polled or slept.
  void OnWork(Duration waited) {
    misses_ = waited <= window_ ? 0 : std::min(misses_ + 1, kMissesMax);
  }

  // One round of polling, which offers the core to other threads, has taken so long.
  void OnRound(Instant now, Duration took) {
    if (!needs_own_core_ || took < kRoundWithOthers) return;
    if (now - counted_from_ > kSpan + took) {
      counted_from_ = now - took;
      lost_ = Duration();
    }
    lost_ = lost_ + took;
    if (lost_ > kSpan / 10) paused_until_ = now + kPause;
  }

 private:
  static constexpr int kMissesMax = 2;
  static constexpr Duration kRoundWithOthers = Duration::Micros(10);  // alone: about 1
  static constexpr Duration kSpan = Duration::Millis(20);
  static constexpr Duration kPause = Duration::Seconds(1);

  const Duration window_;
  const bool needs_own_core_;
  int misses_ = 0;
  Instant counted_from_, paused_until_;
  Duration lost_;  // to other threads, since `counted_from_`
};

}  // namespace storpool::env
