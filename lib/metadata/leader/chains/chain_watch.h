// Which chains have to be looked at: a change costs what it concerns, not a walk over all chains.
//
// Invariant: a chain that is left out would get no name from a look, for its facts are those of a
// look that gave it none. Where a name depends on time alone the next tick counts. Every second all
// are looked at, as a net.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/chains/naming.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

class ChainWatch {
 public:
  // Begins with this state: all chains are new.
  void Start(const State& state);
  // After every command: what it has changed.
  void OnApplied(const State& state, const Events& events);
  // A member has said something of the chain.
  void OnReport(uint32_t chain) { now_.insert(chain); }
  void OnTick(Instant now);

  // What NamingMemory::Plan says of all chains.
  std::vector<NameChain> Plan(NamingMemory& naming, const State& state, const LiveMembers& live,
                              size_t count);

  // Whose disks are not those that they should have, in that order (relocation.h).
  const std::set<uint32_t>& to_move() const { return to_move_; }
  // Whose newest name is not open.
  const std::set<uint32_t>& unopened() const { return unopened_; }
  uint64_t looks() const { return looks_; }  // at one chain each, so far

 private:
  void Take(const State& state, uint32_t chain);

  std::set<uint32_t> now_;      // to be looked at next
  std::set<uint32_t> at_tick_;  // time runs for them
  std::set<uint32_t> to_move_;
  std::set<uint32_t> unopened_;
  bool all_ = true;
  Instant all_at_;
  // Of the last look.
  uint64_t disks_version_ = 0;
  std::set<uint32_t> present_;
  std::set<uint32_t> lost_;
  ChainCompany company_;
  uint64_t looks_ = 0;
};

}  // namespace storpool::metadata
