// For how long the store has committed nothing for this daemon, and why. Pure.
//
// Invariant: only a write counts as progress, because a store that is full still answers reads.
#pragma once

#include <algorithm>
#include <string>

#include "absl/status/status.h"
#include "lib/base/types.h"

namespace storpool::shared_log {

class StoreProgress {
 public:
  void OnAnswer(Instant now, bool is_write, const absl::Status& status) {
    if (!status.ok()) {
      failing_since_ = std::min(failing_since_, now);
      error_ = std::string(status.message());
    } else if (is_write) {
      *this = {};
    }
  }

  Duration FailingFor(Instant now) const { return now - std::min(failing_since_, now); }
  const std::string& error() const { return error_; }

 private:
  Instant failing_since_ = Instant::Max();
  std::string error_;
};

}  // namespace storpool::shared_log
