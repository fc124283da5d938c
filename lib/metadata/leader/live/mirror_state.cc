#include "lib/metadata/leader/live/mirror_state.h"

#include <algorithm>

#include "lib/metadata/state/chains/recovery.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// A drive that loses the whole end of its log looks undamaged. Only a mirror that knows more as
// committed exposes it, and the level-out (5.5c) does not hear those that are damaged or left out.
bool IsBehindAnotherMirror(const State& state, const LiveView& live, const ChainRecord& record,
                           const ChainCopy& copy) {
  if (copy.partial() || state.cluster_level() < model::kRecoveryLevel) return false;
  const ChainConfig& opened = LastOpened(record);
  return std::ranges::any_of(opened.members(), [&](const ChainMember& member) {
    const DiskRecord* disk = state.FindDisk(member.disk());
    if (member.role() != CHAIN_ROLE_SERVING || disk == nullptr) return false;
    const ChainCopy* other = ReportedCopy(live, disk->disk(), opened.chain());
    const bool left_out = std::ranges::count(record.without(), member.disk()) > 0;
    return other != nullptr && (other->damaged() || left_out) &&
           other->committed() > std::max(copy.complete_up_to(), opened.opened_at());
  });
}

bool HasLostWrites(const State& state, const LiveView* live, const ChainRecord& record,
                   const DiskRecord& disk) {
  const bool same_life = IsSameLife(record, disk.disk());
  if (same_life && record.config().named().opened()) return false;
  const ChainConfig& opened = LastOpened(record);
  const ChainCopy* copy =
      live == nullptr ? nullptr : ReportedCopy(*live, disk.disk(), opened.chain());
  if (opened.epoch() == opened.recovery().epoch()) {  // earlier damage has been accepted
    return copy != nullptr && copy->damaged() && copy->epoch() > opened.epoch();
  }
  if (copy == nullptr) return !same_life && disk.damaged();
  if (same_life && copy->epoch() < opened.epoch()) return false;  // an outdated report
  return copy->damaged() || IsBehindAnotherMirror(state, *live, record, *copy);
}

}  // namespace

MirrorState StateOfMirror(const State& state, const LiveView* live, const ChainRecord& record,
                          const ChainMember& member) {
  const DiskRecord* disk = state.FindDisk(member.disk());
  if (disk == nullptr || disk->disk().state() != Disk::UP) return MirrorState::kAbsent;
  if (disk->disk().store() != member.store()) return MirrorState::kReplaced;
  return HasLostWrites(state, live, record, *disk) ? MirrorState::kLostWrites
                                                   : MirrorState::kIntact;
}

bool IsDown(const State& state, const LiveView& live, const ChainRecord& record) {
  const auto& members = LastOpened(record).members();
  return !members.empty() && std::ranges::none_of(members, [&](const ChainMember& member) {
    return member.role() == CHAIN_ROLE_SERVING &&
           StateOfMirror(state, &live, record, member) == MirrorState::kIntact;
  });
}

bool IsSameLife(const ChainRecord& record, const Disk& disk) {
  return std::ranges::any_of(record.lives(), [&](const MemberLife& life) {
    return life.disk() == disk.id() && life.incarnation() == disk.incarnation();
  });
}

bool HasReportedCopies(const LiveView& live, const Disk& disk) {
  const DiskRoom* room = live.room(disk.id());
  return room != nullptr && room->incarnation() == disk.incarnation();
}

const ChainCopy* ReportedCopy(const LiveView& live, const Disk& disk, uint32_t chain) {
  if (!HasReportedCopies(live, disk)) return nullptr;
  const auto& copies = live.room(disk.id())->copies();
  const auto found =
      std::partition_point(copies.begin(), copies.end(),
                           [chain](const ChainCopy& copy) { return copy.chain() < chain; });
  return found != copies.end() && found->chain() == chain ? &*found : nullptr;
}

}  // namespace storpool::metadata
