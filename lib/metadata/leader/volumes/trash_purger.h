// Purges volumes from the trash when their retention ends, or earlier to keep a disk from filling.
//
// Invariants: a held volume is never purged. An early purge takes the oldest volumes that lie on a
// nearly full disk, only as many as that disk needs, and raises an alarm. The next one waits until
// the disks have freed and reported that space.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/volumes/expiry.h"
#include "lib/metadata/leader/volumes/line_progress.h"
#include "lib/metadata/leader/volumes/space_questions.h"

namespace storpool::metadata {

class TrashPurger {
 public:
  TrashPurger(const Context& context, const Expiry& expiry, const LineProgress& lines,
              SpaceQuestions& space)
      : context_(context), state_(context.state), expiry_(expiry), lines_(lines), space_(space) {}

  void Tick(Instant now);
  // Of the retention of a volume in the trash.
  uint64_t LeftSeconds(const Volume& volume) const;

 private:
  struct Shortage {
    uint32_t disk = 0;
    uint64_t bytes = 0;
  };

  // Compares each disk with the previous call.
  std::vector<Shortage> FindShortages();
  bool IsFreeing(uint32_t disk) const;
  void PurgeExpired();
  void MeasureCandidates(const Shortage& shortage);
  void PurgeEarly(const Shortage& shortage, const std::vector<uint64_t>& candidates,
                  const SpaceQuestions::Space& space);
  // `full_disk`: the reason for an early purge; none if the retention has ended.
  void Purge(const std::vector<uint64_t>& volumes, std::optional<uint32_t> full_disk);

  const Context& context_;
  const State& state_;
  const Expiry& expiry_;
  const LineProgress& lines_;
  SpaceQuestions& space_;
  bool busy_ = false;  // a space question or a purge is in flight
  Instant next_check_;
  Instant reported_at_;                         // by then heartbeats show the last purge
  std::map<uint32_t, uint64_t> stored_before_;  // by disk, at the last check
  std::set<uint64_t> freeing_;                  // lineages of recent purges
};

}  // namespace storpool::metadata
