// How long to wait for etcd before asking the next member. Pure.
//
// Invariant: only answers raise the timeout, including late ones. A slow etcd therefore gets the
// time it needs, while a dead member or a lost quorum does not slow down the next failover.
#pragma once

#include <algorithm>

#include "lib/base/types.h"

namespace storpool::env {

class RequestTimeout {
 public:
  // Longer than etcd itself works on a request.
  static constexpr Duration kMax = Duration::Seconds(15);

  explicit RequestTimeout(Duration least) : least_(least), value_(least) {}

  Duration value() const { return value_; }

  // A request that was sent with the timeout `allowed` has been answered after `latency`.
  void OnAnswer(Duration allowed, Duration latency) {
    // Growth is limited because a single long stall says little about the next request.
    const Duration needed = std::min({latency * 3, allowed * 4, kMax});
    value_ = std::max({least_, needed, Duration::Nanos(value_.nanos() / 16 * 15)});
  }

 private:
  const Duration least_;
  Duration value_;
};

}  // namespace storpool::env
