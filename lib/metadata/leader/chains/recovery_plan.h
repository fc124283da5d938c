// Decides how a chain that is down can continue: from which copy, at what loss, and what has to
// happen first (design 5.5e). Pure.
//
// Invariant: a plan without obstacles omits no mirror that could still be serving, and passes over
// no newer copy merely because its node is silent.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

struct RecoveryPlan {
  RecoverChains::One command;
  RecoverAnswer::Loss loss = RecoverAnswer::RANGES;
  int64_t at_seconds = 0;           // as in RecoverAnswer
  std::set<std::string> obstacles;  // each with its remedy
  std::set<uint32_t> silent_disks;  // those obstacles that end when the disk is forgotten
};

// The chain must be down (mirror_state.h).
RecoveryPlan PlanRecovery(const State& state, const LiveView& live, const ChainRecord& record);

}  // namespace storpool::metadata
