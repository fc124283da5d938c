// Decides when the failed connections to one peer amount to a bad link (design 6.7). Pure.
//
// Invariant: every error counts alike, whether it ends an attempt or a short-lived connection. A
// single error is never enough, because a restarting peer causes those; a timeout always is.
#pragma once

#include <optional>

#include "absl/status/status.h"
#include "lib/base/types.h"

namespace storpool::link {

class FailureStreak {
 public:
  void OnReady(Instant now) { ready_at_ = now; }
  // Returns true if this failure is the first to make the link bad.
  bool OnFailure(const absl::Status& reason, Instant now);

  // As of the last failure.
  bool is_bad() const { return is_bad_; }

 private:
  std::optional<Instant> ready_at_;  // since the last failure
  std::optional<Instant> last_failure_;
  Instant first_failure_;
  bool is_bad_ = false;
};

}  // namespace storpool::link
