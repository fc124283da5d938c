// Times things that end in the order in which they began.
//
// Always holds: it allocates only while it grows.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/base/latencies.h"

namespace storpool::node {

class Stopwatches {
 public:
  // `place` is no lower than that of any that runs.
  void Start(uint64_t place, Instant now) {
    if (first_ * 2 >= running_.size()) {
      running_.erase(running_.begin(), running_.begin() + static_cast<ptrdiff_t>(first_));
      first_ = 0;
    }
    running_.push_back({place, now});
  }
  void StopUpTo(uint64_t place, Instant now, Latencies& into) {
    for (; first_ < running_.size() && running_[first_].place <= place; ++first_) {
      into.Add(now - running_[first_].began);
    }
  }
  // They will never end.
  void Clear() { first_ = running_.size(); }

 private:
  struct Watch {
    uint64_t place;
    Instant began;
  };
  std::vector<Watch> running_;
  size_t first_ = 0;  // those before it have stopped
};

}  // namespace storpool::node
