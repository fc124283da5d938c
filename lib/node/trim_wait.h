// A trim is acknowledged before each mirror counts its room as free (design 4.11). Whoever finds
// a disk full meanwhile waits here and asks again, so that no client is refused what it has freed.
//
// Invariant: nobody waits longer than kPatience. Trims that have not helped by then are stuck or
// free nothing, so for kRest nobody waits at all.
#pragma once

#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "lib/base/types.h"
#include "lib/env/reactor.h"

namespace storpool::node {

class TrimWait {
 public:
  static constexpr Duration kPause = Duration::Millis(2);
  static constexpr Duration kPatience = Duration::Seconds(1);
  static constexpr Duration kRest = Duration::Seconds(10);

  explicit TrimWait(env::Reactor& reactor);

  // Whether `ask_again` will be called, within kPause.
  [[nodiscard]] bool Add(absl::AnyInvocable<void()> ask_again);

 private:
  void OnTime();

  env::Reactor& reactor_;
  std::vector<absl::AnyInvocable<void()>> waiting_;
  std::optional<Instant> since_;  // from when on somebody has always been waiting
  Instant rests_until_;
  env::Timer timer_;
};

}  // namespace storpool::node
