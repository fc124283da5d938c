// A member's part in continuing a chain from a surviving mirror (design 5.5e). Metadata chooses by
// reports that may be outdated, so every member checks its own copy against the decision.
#include <algorithm>

#include "lib/chain/steps.h"

namespace storpool::chain {

Copy CopyOf(const ReplicaState& s) {
  if (s.damaged_copy) return *s.damaged_copy;
  return {.complete_up_to = s.has_base ? s.complete_up_to : s.durable,
          .partial = s.has_base,
          .recovery = s.last_opened().recovery};
}

bool IsSurvivor(const ReplicaState& s, const model::ChainConfig& opened) {
  return opened.epoch == opened.recovery.epoch && s.ServesIn(opened);
}

// The adoption is recorded after this, so a power cut in between only repeats it.
void TakeOver(ReplicaState& s, const model::Recovery& recovery, Effects& out) {
  const Copy copy = CopyOf(s);
  ClearSync(s, out);
  if (copy.recovery.epoch != recovery.parent_epoch || copy.complete_up_to < recovery.kept_up_to) {
    s.damaged = true;  // more would be lost than was decided: the chain stays down
    return;
  }
  const Version keep = std::max(s.committed, recovery.kept_up_to);
  DropPendingAbove(s, keep);
  Append(s, out, AppendVoid{keep, recovery.epoch});
  if (s.damaged) Append(s, out, AppendAcceptLoss{});
  s.damaged = false;
  s.damaged_copy.reset();
  s.newest_layer.clear();
}

bool HasDiverged(const ReplicaState& s, const model::Recovery& recovery) {
  const Copy copy = CopyOf(s);
  if (s.epoch == Epoch() || copy.recovery.epoch == recovery.epoch) return false;
  // A resync brings entries above W, so a partial copy may have anything.
  return copy.partial || copy.recovery.epoch != recovery.parent_epoch ||
         s.committed > recovery.kept_up_to;
}

void ProbeSource(ReplicaState& s, Instant now, Effects& out) {
  if (!s.refill) return;
  const DiskId source = s.refill->tail().disk;
  out.Add(Send{source, wire::Confirm{s.CommonTo(source), 0}});
  s.retry_at = std::min(s.retry_at, now + Duration::Millis(kMemberRetryMs));
}

void OnSourceAnswer(ReplicaState& s, const wire::ConfirmAnswer& answer, Effects& out) {
  if (!s.refill || answer.common.from != s.refill->tail().disk) return;
  if (answer.highest_adopted == s.refill->epoch) BeginWithNothing(s, out);
}

bool HasLostBlocks(const ReplicaState& s, LineageId lineage, std::span<const BlockResult> blocks) {
  return MayHaveLostBlocks(s, lineage) && std::ranges::any_of(blocks, [](const BlockResult& block) {
           return block.state == BlockResult::State::kAbsent;
         });
}

}  // namespace storpool::chain
