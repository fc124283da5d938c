// Ends old sessions (design 5.9): orders every node to raise the minimum generation, until all
// chains of the volume have.
//
// Invariant: a fence is done in the log only after every chain concerned has raised, or was opened
// by a name that carried the raise (fence_progress.h). While nodes keep answering, nothing is
// repeated and no chain is renamed: that would add to the work that delays them.
#pragma once

#include <cstdint>
#include <set>

#include "lib/base/types.h"
#include "lib/metadata/leader/chains/chain_view.h"
#include "lib/metadata/leader/chains/fence_progress.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Fences {
 public:
  explicit Fences(const Context& context) : context_(context), state_(context.state) {}

  void Start(Instant now);
  // Tells nodes of fences that have begun, and of sessions that are over.
  void OnApplied(const Events& events);
  // Sends the orders of all fences, to one node or to all.
  void OnNodeHere(uint32_t node) const;
  void SendAll() const;
  void OnRaised(const PeerState& peer, const Raised& message);
  // Adds the chains that are to be named again for a fence that they have not answered (S2).
  void Decide(const LiveMembers& live, ChangeMembers& change);

  const FenceProgress& progress() const { return progress_; }

 private:
  void NameLate(const std::set<uint32_t>& chains, const LiveMembers& live,
                ChangeMembers& change) const;
  void SendRaise(const FenceRecord& fence) const;
  void SendEndedSession(const FenceRecord& fence) const;

  const Context& context_;
  const State& state_;
  FenceProgress progress_;
  std::set<uint64_t> finishing_;  // fences whose FenceDone is in the log
  Instant finished_at_;           // the last answer to a fence that is done
  uint64_t finished_ = 0;         // that fence
};

}  // namespace storpool::metadata
