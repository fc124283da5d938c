// Whether a follower tries to take the lead, given what its daemon claims (design 6.19).
//
// Invariant: like Patience, it decides only when somebody tries.
#pragma once

#include <cstddef>

#include "absl/functional/function_ref.h"
#include "lib/base/types.h"
#include "lib/env/replicated_log.h"

namespace storpool::shared_log {

class Candidacy {
 public:
  // `is_vacant`: no leader is heard. `claim` is costly, and is asked only now and then.
  bool Runs(Instant now, bool is_vacant, absl::FunctionRef<size_t()> daemons,
            absl::FunctionRef<env::LeadClaim()> claim) {
    if (!is_vacant && !deposes_ && now < ask_at_) return false;
    ask_at_ = now + kAskEvery;
    const env::LeadClaim claimed = claim();
    abstains_ = claimed == env::LeadClaim::kNever && daemons() != 1;
    deposes_ = !is_vacant && claimed == env::LeadClaim::kAtOnce && now >= may_depose_at_;
    return is_vacant ? !abstains_ : deposes_;
  }
  void OnTaken(Instant now) {
    if (deposes_) may_depose_at_ = now + kDeposeEvery;
  }
  bool abstains() const { return abstains_; }

 private:
  static constexpr Duration kAskEvery = Duration::Millis(500);
  // If a daemon that deposes the leader cannot keep the lead, the other one needs time to act.
  static constexpr Duration kDeposeEvery = Duration::Seconds(10);

  bool abstains_ = false;
  bool deposes_ = false;
  Instant ask_at_, may_depose_at_;
};

}  // namespace storpool::shared_log
