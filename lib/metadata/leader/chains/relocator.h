// The relocator: when a plan of moves is made, and whose turn it is (relocation.h). The steps of a
// move are the naming's (5.7, 6.8).
//
// Invariant: a plan is made again when what it was made of has changed; and now and then while
// something is to move or a disk fills, since room changes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "lib/base/types.h"
#include "lib/metadata/leader/chains/chain_view.h"
#include "lib/metadata/leader/chains/chain_watch.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

class Relocator {
 public:
  explicit Relocator(const Context& context) : context_(context), state_(context.state) {}

  // After every command. `generation_before`: that of the configuration.
  void OnApplied(const Command& command, uint64_t generation_before);
  // Says in `live` which chains have their turn, and in `change` which are to lie elsewhere.
  // `gone`: disks that are not waited for any more.
  void Decide(const std::set<uint32_t>& gone, const ChainWatch& watch, LiveMembers& live,
              ChangeMembers& change);

 private:
  bool MustPlan(const std::set<uint32_t>& gone);
  void FindSmallTables();
  // True if it has added a split to `change`.
  bool Split(const ChainWatch& watch, const LiveMembers& live, ChangeMembers& change);
  void Plan(const std::set<uint32_t>& gone, const LiveMembers& live, ChangeMembers& change);

  const Context& context_;
  const State& state_;
  struct PlannedFor {
    uint64_t generation = 0;  // after the last command that concerns places
    uint64_t disks = 0;       // version of their section
    size_t formers = 0;
    std::set<uint32_t> gone;
    size_t rooms = 0;  // disks that have said how much they have
    bool operator==(const PlannedFor&) const = default;
  };
  PlannedFor planned_for_;
  uint64_t places_generation_ = 0;
  size_t tables_ = 0;  // after the last command
  Instant planned_at_, look_at_space_;
  std::map<uint32_t, uint32_t> to_split_;    // by table: its next size
  std::map<uint32_t, std::string> missing_;  // by table: what some chains lack; an alarm was raised
};

}  // namespace storpool::metadata
