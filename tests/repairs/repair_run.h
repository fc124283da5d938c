// One history: a cluster of a drawn layout meets two or three lasting faults, and the simulated
// operator repairs it. It must end healthy, as well protected as before, and with every write that
// an intact drive still had.
//
// Invariant: everything follows from the seed.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "tests/repairs/operator.h"

namespace storpool::sim {

enum class Fault { kDrive, kHost, kWitness, kSite, kFull, kKey, kRemoval, kMove, kRotation };
inline constexpr const char* kFaultNames[] = {"drive", "host",    "witness", "site",    "full",
                                              "key",   "removal", "move",    "rotation"};

struct RepairOptions {
  std::vector<Fault> faults = {};  // none: they are drawn
  SpoilRemedy spoil = nullptr;
  bool verbose = false;  // prints the logs of all daemons
  bool is_aged = false;  // by snapshots, clones and growth, before the faults
};

struct RepairResult {
  absl::Status status;
  int steps = 0;
  std::set<std::string> faults;  // their kinds
  std::string notes;             // what happened, for people
};

RepairResult RunRepairs(uint64_t seed, const RepairOptions& options = {});

}  // namespace storpool::sim
