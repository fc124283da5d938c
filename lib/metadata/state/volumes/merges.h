// Merges: copies of what a lineage reads from its parents into its oldest layer (design 9.15).
//
// Invariants: a merge changes what no layer reads, so it may be abandoned at any time. It replaces
// the parent only if its base is still an ancestor, and never while an unfinished move needs it.
#pragma once

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// A lineage with more foreign parents has one of them shortened.
inline constexpr uint32_t kForeignParentsAtRestMax = 9;

// Layers of an ancestor that a merge copies from.
struct MergedLayers {
  uint64_t lineage = 0;
  uint32_t above = 0;
  uint32_t up_to = 0;
  uint64_t visible_bytes = 0;  // the merging lineage reads nothing of them beyond this
  bool operator==(const MergedLayers&) const = default;
};
// The nearest first. Empty if the base is the parent already, or no ancestor.
std::vector<MergedLayers> LayersToMerge(const Records& r, uint64_t lineage,
                                        const ParentMerge& merge);
// Makes what lies beneath these layers the base.
void SetBaseBeneath(const Records& r, const MergedLayers& layers, ParentMerge& merge);

// What to merge into which lineage. It is 0 if there is nothing.
// Of all parents in a row that only this lineage needs.
BeginMerge MergeOfPrivateParents(const Records& r, uint64_t lineage);
// For a lineage that has too many parents.
BeginMerge MergeForDepth(const Records& r, uint64_t lineage);

// An unfinished move writes the lineage, or could return through it.
bool IsMergeHeldUp(const Records& r, uint64_t lineage);
// The volume or snapshot by which people know a lineage, or the nearest one that reads it.
const Volume* UserOfLineage(const Records& r, uint64_t lineage);
const Volume* UserOfFill(const Records& r, const FillRecord& fill);
inline bool IsAutomaticMerge(const FillRecord& fill) {
  return fill.has_merge() && fill.merge().reason() != ParentMerge::REBASE;
}

inline bool CopiesNothing(const ParentMerge& merge) {
  return merge.has_copied_bytes() && merge.copied_bytes() == 0;
}

// Replaces any other merge of the lineage.
void StartMerge(Records& r, uint64_t lineage, const ParentMerge& merge, Outcome& out);
absl::Status ChangeMerge(Records& r, const FillChanged& change, Outcome& out);
// Chains may have lost what was copied.
void RestartMerges(Records& r);
// For the raise of the level: fills that only shorten a row of clones give way to merges.
void EndFillsForDepth(Records& r);

}  // namespace storpool::metadata
