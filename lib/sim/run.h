// One run of the virtual world from one seed: set up, faults under load, healing, and everything
// that must hold then (design 7). A run is a function of its options.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "lib/sim/cluster.h"
#include "lib/sim/features.h"
#include "lib/sim/growth.h"
#include "lib/sim/health_checker.h"

namespace storpool::sim {

struct RunOptions {
  uint64_t seed = 0;
  Features features = Features::Draw(seed);
  Duration load_time = Duration::Seconds(40);
  bool verbose = false;
  Seams seams;
};

// What a run exercised: a seed in which nothing happened proves nothing. Plain numbers.
struct RunCounts {
  uint64_t trace_hash = 0;
  uint64_t operations = 0;
  uint64_t epochs_opened = 0;  // of the chain that changed most
  uint64_t entries_voided = 0;
  uint64_t resync_bytes = 0;
  uint64_t lease_waits = 0;
  uint64_t confirmations = 0;
  uint64_t media_errors = 0;
  uint64_t repairs = 0;
  SnapshotCounts snapshots;  // only in runs that take some
  CloneCounts clones;        // only in runs that make some
  HealthCounts health;
  MoveCounts moves;
  Work work;  // 0 for features that are off
  Duration longest_request;
  Duration virtual_time;
};

struct RunReport {
  absl::Status status;
  std::string details;  // of a failure, for people
  RunCounts counts;
};

RunReport Run(const RunOptions& options);

// One line.
std::string ToString(const SnapshotCounts& counts);
std::string ToString(const CloneCounts& counts);
std::string ToString(const RunCounts& counts);

}  // namespace storpool::sim
