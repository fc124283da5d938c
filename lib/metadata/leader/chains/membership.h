// Who serves in which chain: wanted against actual, after every change (design 5.5a, 6.7, 6.8). All
// that goes, and all names that chains get for it, is one command.
//
// Invariant: one such command is in the log at a time, so that each is made of what the last one
// has left.
#pragma once

#include <cstdint>
#include <set>

#include "lib/base/types.h"
#include "lib/metadata/leader/chains/chain_view.h"
#include "lib/metadata/leader/chains/chain_watch.h"
#include "lib/metadata/leader/chains/ejection.h"
#include "lib/metadata/leader/chains/fences.h"
#include "lib/metadata/leader/chains/naming.h"
#include "lib/metadata/leader/chains/relocator.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/disks/disk_losses.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Membership {
 public:
  // What adds to the command, besides the names that chains need. They outlive this.
  struct Sources {
    Ejection& ejection;
    DiskLosses& disk_losses;
    Relocator& relocator;
    Fences& fences;
    const IdGuard& ids;
  };
  Membership(const Context& context, const Sources& sources)
      : context_(context),
        state_(context.state),
        from_(sources),
        naming_(
            {context.options.name_retry, context.options.name_retry_max, context.options.settle}) {}

  void Start() { watch_.Start(state_); }
  void OnApplied(const Events& events);
  void OnLevelFailed(const PeerState& peer, const LevelFailed& message);
  void OnPromotable(const PeerState& peer, const Promotable& message);
  void Tick(Instant now);
  void Decide();
  const NamingMemory& naming() const { return naming_; }

 private:
  void AddNames(ChangeMembers& change);
  void AddEnding(const LiveMembers& live, ChangeMembers& change);
  LiveMembers MembersNow(const ChangeMembers& change) const;

  const Context& context_;
  const State& state_;
  const Sources from_;
  NamingMemory naming_;
  ChainWatch watch_;
  std::set<uint32_t> ending_;  // whose epoch has hardly a version left: they are named again
  bool is_refused_ = false;    // The last names were: the same ones wait for the next tick.
  bool deciding_ = false;      // a change of members is in the log, not yet applied
};

}  // namespace storpool::metadata
