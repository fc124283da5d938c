#include "lib/metadata/leader/chains/fences.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "lib/metadata/leader/chains/naming.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

FromMetadata RaiseOrderOf(const FenceRecord& fence) {
  FromMetadata message;
  RaiseOrder& order = *message.mutable_raise();
  order.set_fence(fence.id());
  *order.add_raises() = fence.raise();
  order.add_tables(fence.table());
  return message;
}

}  // namespace

void Fences::Start(Instant now) {
  for (const auto& [id, fence] : state_.fences()) progress_.OnStarted(id, now);
}

void Fences::OnApplied(const Events& events) {
  progress_.OnApplied(state_, events);
  for (uint64_t id : events.fences) {
    progress_.OnStarted(id, context_.Now());
    if (const auto fence = state_.fences().find(id); fence != state_.fences().end()) {
      SendRaise(fence->second);
    }
  }
  for (const FenceRecord& fence : events.fences_done) SendEndedSession(fence);
}

void Fences::OnNodeHere(uint32_t node) const {
  if (state_.cluster().restoring()) return;
  for (const auto& [id, fence] : state_.fences()) {
    context_.peers.Send(PeerKind::kNode, node, RaiseOrderOf(fence));
  }
}

void Fences::SendAll() const {
  for (const auto& [id, fence] : state_.fences()) SendRaise(fence);
}

void Fences::OnRaised(const PeerState& peer, const Raised& message) {
  if (!OwnsDisk(state_, peer, message.disk())) return;
  progress_.OnRaised(message, context_.Now());
  context_.changed();
}

void Fences::Decide(const LiveMembers& live, ChangeMembers& change) {
  progress_.ForgetGone(state_.fences());
  if (state_.fences().empty()) return;
  std::set<uint32_t> late_chains;
  Instant answered;  // Nodes work in order, so answers to earlier fences are progress too.
  for (const auto& [id, fence] : state_.fences()) {
    answered =
        std::max({answered, progress_.answered(id), finished_ < id ? finished_at_ : Instant()});
    const bool late =
        live.now - std::max(answered, progress_.since(id)) >= context_.options.fence_wait;
    if (finishing_.contains(id) || (!progress_.TakeNews(id) && !late)) continue;
    const std::vector<uint32_t> waiting = progress_.Waiting(state_, fence);
    if (waiting.empty()) {
      Command command;
      command.mutable_fence_done()->set_fence(id);
      finishing_.insert(id);
      finished_ = id;
      finished_at_ = progress_.answered(id);
      context_.propose(std::move(command),
                       [this, id = id](absl::StatusOr<CommandResult>) { finishing_.erase(id); });
      continue;
    }
    if (!late) continue;
    if (progress_.OnLate(id, live.now)) SendRaise(fence);
    if (fence.purpose() == FenceRecord::DETACH || fence.purpose() == FenceRecord::RENEW) {
      continue;  // it waits for all
    }
    late_chains.insert(waiting.begin(), waiting.end());
  }
  NameLate(late_chains, live, change);
}

void Fences::NameLate(const std::set<uint32_t>& chains, const LiveMembers& live,
                      ChangeMembers& change) const {
  for (uint32_t raw : chains) {
    // A large table would not fit one command; the others are named when it is late again.
    const int count = change.names_size() + change.fence_down_chains_size();
    if (count >= context_.options.chains_per_command) break;
    if (state_.cluster_level() >= model::kClientFencesLevel &&
        IsDown(state_, context_.live, *state_.FindChain(raw))) {
      change.add_fence_down_chains(raw);  // whoever reopens it adopts the raise first (S2)
    } else {
      NameAgain(state_, raw, live, change);
    }
  }
}

void Fences::SendRaise(const FenceRecord& fence) const {
  if (state_.cluster().restoring()) return;  // Sessions work on until new ones can be granted.
  context_.peers.SendToAllNodes(RaiseOrderOf(fence));
}

// Its windows may be freed (5.8). Not when some chain was granted by a floor: there the raise rides
// on a name that may not be adopted everywhere yet, and the window goes with the volume.
void Fences::SendEndedSession(const FenceRecord& fence) const {
  if (!fence.floors().empty()) return;
  FromMetadata message;
  EndedSession& ended = *message.mutable_drop()->add_ended_sessions();
  ended.set_volume(fence.raise().volume());
  ended.set_client(fence.raise().client());
  ended.set_generation(fence.raise().generation() - 1);  // and all below
  if (IsClientFence(fence)) ended.set_table(fence.table());
  context_.peers.SendToAllNodes(message);
}

}  // namespace storpool::metadata
