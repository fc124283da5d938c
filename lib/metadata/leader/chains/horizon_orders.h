// Tells the members of each chain up to where every member that may return has everything (design
// 5.6): below that they need to remember nothing for it.
//
// Invariant: a horizon counts for one epoch, and only rises in it. A member that is not known, or
// has base nothing, means no horizon.
#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class HorizonOrders {
 public:
  explicit HorizonOrders(const Context& context) : context_(context), state_(context.state) {}

  void OnApplied(const Events& events);
  // A node has registered, with these disks: what they said before is void.
  void OnNodeHere(const PeerState& peer, const std::set<uint32_t>& disks);
  void OnBases(const PeerState& peer, const MemberBases& message);
  // Every turn.
  void Send();

 private:
  void ForgetBasesOfOthers(uint32_t chain);

  const Context& context_;
  const State& state_;
  std::set<uint32_t> changed_;         // bases of these chains
  std::map<uint32_t, uint64_t> sent_;  // by chain, for its open epoch
};

}  // namespace storpool::metadata
