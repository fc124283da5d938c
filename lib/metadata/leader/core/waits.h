// Whoever waits for something to become true of the state or of the volatile facts.
//
// Invariant: everyone is answered once, from Check alone: when it holds, when the time is over, or
// when whoever asked has gone.
#pragma once

#include <list>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "lib/base/types.h"
#include "lib/metadata/leader/core/caller.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

class Waits {
 public:
  using Condition = absl::AnyInvocable<bool(const State&, const LiveView&)>;
  using Done = absl::AnyInvocable<void(absl::Status)>;

  explicit Waits(const Context& context) : context_(context) {}

  // Leader::WaitUntil.
  void Add(Condition condition, Duration timeout, Done done, Caller caller);
  // Every turn.
  void Check();

 private:
  struct Wait {
    Condition condition;
    Instant deadline;
    Done done;
    Caller caller;
  };

  const Context& context_;
  std::list<Wait> waits_;
};

}  // namespace storpool::metadata
