// How long snapshots with `deleteAfter` have still to live. Time passes for them while metadata
// leads, by the clock that nobody sets.
//
// Invariant: setting the wall clock makes no life shorter or longer. The date that the state has
// for such a snapshot follows its life; if it is another one than this remembers, somebody has
// given the snapshot a date since, or none, and that counts.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "absl/status/status.h"
#include "lib/base/types.h"
#include "lib/env/key_value.h"

namespace storpool::metadata {

class Lifetimes {
 public:
  struct Life {
    int64_t end_seconds = 0;   // of the time led
    int64_t date_seconds = 0;  // in the state, since 1970
  };

  // Kept in `store`, which is this daemon's alone; nullptr: until the leader ends.
  explicit Lifetimes(env::KeyValueStore* store) : store_(store) {}
  absl::Status Load(Instant now);
  // Remembers how long this daemon has led; so much of a life as has passed since is lived again
  // after a crash.
  void Save(Instant now);

  // From now on, `seconds` long.
  void Begin(uint64_t snapshot, int64_t date_seconds, int64_t seconds, Instant now);
  void Forget(uint64_t snapshot);
  // 0 or less: it is over. None: its date counts.
  std::optional<int64_t> LeftSeconds(uint64_t snapshot, int64_t date_seconds, Instant now) const;
  const std::map<uint64_t, Life>& all() const { return lives_; }  // by snapshot

 private:
  int64_t LedSeconds(Instant now) const;
  void Write(const env::KeyValueBatch& batch);

  env::KeyValueStore* const store_;
  int64_t led_before_seconds_ = 0;
  Instant started_;
  std::map<uint64_t, Life> lives_;
};

}  // namespace storpool::metadata
