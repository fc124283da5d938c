// Design 6.19, case by case: after cuts, a side that can serve does, within 15 s.
//
// Invariant: which sides can serve is worked out here, from the hosts and their copies alone.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/sim/host_cluster.h"

namespace storpool::sim {

struct CutCase {
  // Sites separated by "|". "D": a host with a metadata daemon; "h": one without; "W": the witness.
  std::string layout;
  size_t leader = 0;
  std::set<HostLink> cuts;
  bool is_one_route = false;  // between two hosts or sites
  std::string ToString() const;
};

// Every cut of one or two links between hosts or sites, with each leader, in each layout of up to
// five hosts. Of cases that differ only in the order of like hosts, one is listed.
std::vector<CutCase> SmallCutCases();
// More hosts, or more cuts.
CutCase DrawLargeCutCase(uint64_t seed);

// The value says whether some side could serve.
absl::StatusOr<bool> RunCutCase(const CutCase& cut, uint64_t seed, bool verbose = false);

}  // namespace storpool::sim
