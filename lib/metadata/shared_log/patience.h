// When a daemon that follows tries to take the lead: once the leader has not beaten for a while
// although the store answered. Clocks decide only when somebody tries; whoever tries too early
// causes a needless change, and no harm.
#pragma once

#include <string>

#include "lib/base/types.h"

namespace storpool::shared_log {

class Patience {
 public:
  // `silence`: without a beat; `answers`: for how much of that the store must have answered, so
  // that a leader can beat again before anybody else when the store comes back.
  Patience(Duration silence, Duration answers) : silence_(silence), answers_(answers) {}

  // The store has shown this beat.
  void OnBeat(Instant now, const std::string& beat) {
    if (answering_since_ == Instant::Max()) answering_since_ = now;
    if (beat == beat_ && seen_) return;
    beat_ = beat;
    seen_ = true;
    beat_since_ = now;
  }
  void OnStoreSilent() { answering_since_ = Instant::Max(); }
  // Another daemon leads from now on, and gets the full time.
  void Begin(Instant now) {
    seen_ = false;
    beat_since_ = now;
  }

  // When it is over, if nothing changes until then; Instant::Max() while the store is silent.
  Instant EndsAt() const {
    if (!seen_ || answering_since_ == Instant::Max()) return Instant::Max();
    return std::max(beat_since_ + silence_, answering_since_ + answers_);
  }

 private:
  const Duration silence_;
  const Duration answers_;
  std::string beat_;
  bool seen_ = false;
  Instant beat_since_;
  Instant answering_since_ = Instant::Max();
};

}  // namespace storpool::shared_log
