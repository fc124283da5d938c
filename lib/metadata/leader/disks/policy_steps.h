// Proposes the steps of the automatic policy (lib/metadata/state/cluster/automatic_policy.h).
//
// Invariant: at most one step is in the log and not yet applied.
#pragma once

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class PolicySteps {
 public:
  explicit PolicySteps(const Context& context) : context_(context) {}

  void Tick(Instant now);

 private:
  const Context& context_;
  bool proposing_ = false;
  Instant next_at_;
};

}  // namespace storpool::metadata
