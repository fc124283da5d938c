// Deletes snapshots at their date (targetDeleteDate) or at the end of their lifetime (deleteAfter).
// Lifetimes run on a clock that the leader advances by its monotonic clock and checkpoints in the
// log; below feature level 4 only this daemon knows them (lifetimes.h).
//
// Invariants: nothing expires for kPause after a start or a jump of the wall clock, which may be
// wrong until something has set it. The lifetime clock never runs faster than real time, so a
// failover can only lengthen a lifetime.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/volumes/lifetimes.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

class Expiry {
 public:
  static constexpr Duration kPause = Duration::Seconds(600);

  explicit Expiry(const Context& context)
      : context_(context), state_(context.state), lifetimes_(context.options.own_store) {}

  absl::Status Start(Instant now);
  // Before every command is proposed: adds the end of the lifetime that it asks for, or of the
  // time in the trash.
  void AddLifetime(Command& command) const;
  // After every command that succeeded: it may begin a life.
  void OnApplied(const Command& command, const CommandResult& result);
  void Tick(Instant now);

  int64_t LifetimeClock(Instant now) const;
  bool IsPaused(Instant now) const { return now < expire_from_; }

 private:
  bool LogsLifetimes() const;
  // None: only its date counts.
  std::optional<int64_t> LeftSeconds(const Volume& snapshot, Instant now) const;
  void Checkpoint(Instant now);
  void SaveLocalLifetimes(Instant now);
  void DateByLife(Instant now, int64_t wall_seconds);

  const Context& context_;
  const State& state_;
  Lifetimes lifetimes_;
  bool expiring_ = false;     // a DeleteExpired is in the log, not yet applied
  int64_t wall_seconds_ = 0;  // at the last tick, and then
  Instant ticked_at_;
  Instant expire_from_;  // not before
  Instant dated_at_;
  Instant checkpointed_at_;
  int64_t clock_base_seconds_ = 0;  // the lifetime clock at `clock_base_at_`
  Instant clock_base_at_;
  size_t dating_ = 0;  // snapshots whose new date is in the log, not yet applied
};

}  // namespace storpool::metadata
