// Begins merges that are due (design 9.15): of deleted snapshots that one lineage alone needs, and
// of long rows of clones.
//
// Invariants: it keeps nothing that a new leader could not find again. A merge begins only where
// its copy fits and all mirrors serve, and none while another one changes the same row of parents.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/volumes/merge_gauge.h"

namespace storpool::metadata {

class MergePlanner {
 public:
  struct Candidate {
    // What a measurement depends on, besides the writes of an attached volume.
    struct Basis {
      ParentMerge::Reason reason = ParentMerge::SPACE;
      std::vector<MergedLayers> layers;
      uint32_t oldest_layer = 0;
      uint32_t next_generation = 0;  // of the volume, if it can write that layer
      bool is_written = false;
      bool operator==(const Basis&) const = default;
    };
    BeginMerge merge;
    Basis basis;
    std::optional<Instant> measure_at;  // none: it is not due, and that cannot change by itself
    uint32_t short_disk = 0;            // it is due, but this disk has no room for it
    bool lacks_mirrors = false;         // it is due, but its chains lack some
    MergeGauge::Amounts amounts;        // of what is due
  };

  MergePlanner(const Context& context, MergeGauge& gauge)
      : context_(context), state_(context.state), gauge_(gauge) {}

  void Tick(Instant now);
  const std::map<uint64_t, Candidate>& candidates() const { return candidates_; }  // by lineage

 private:
  void FindCandidates(Instant now);
  Candidate::Basis BasisOf(const BeginMerge& merge) const;
  bool MayBegin(uint64_t lineage) const;
  void OnMeasured(Candidate& candidate, std::span<const MergeGauge::Amounts> amounts);

  const Context& context_;
  const State& state_;
  MergeGauge& gauge_;
  std::map<uint64_t, Candidate> candidates_;
  uint64_t searched_index_ = 0;  // of the log, when they were last looked for
  Instant search_at_;
  bool is_proposing_ = false;
};

}  // namespace storpool::metadata
