// Checks that `status` never says "healthy" while a request is older than 10 s, a chain has fewer
// copies than configured, or a resync makes no progress; and that `volume status` never says "up"
// of a volume that reads from a chain without any copy.
//
// Invariants: the symptoms come from the loads, the wire and the running replicas, never from what
// was reported to metadata. Metadata gets a few seconds to learn of each. The checker draws no
// random numbers and sends nothing, so it leaves the trace of a seed unchanged.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// How often `status` was checked against each symptom.
struct HealthCounts {
  uint64_t old_requests = 0;
  uint64_t missing_copies = 0;
  uint64_t stalled_resyncs = 0;
  uint64_t unreadable_volumes = 0;
};

class HealthChecker {
 public:
  explicit HealthChecker(Cluster& cluster) : cluster_(cluster) {}

  // Called every few milliseconds.
  void Look();
  // The first violation.
  const absl::Status& verdict() const { return verdict_; }
  const HealthCounts& counts() const { return counts_; }

 private:
  // A chain, according to its running members of the highest epoch.
  struct Mirrors {
    Epoch opened;  // as metadata knows it; its mirrors may all be down
    Epoch epoch;
    uint32_t serving = 0;
    uint32_t syncing = 0;
  };
  using Chains = std::map<ChainId, Mirrors>;

  Chains ReadChains() const;
  // Each describes a symptom that metadata must know by now, or returns "".
  std::string OldRequest();
  std::string MissingCopy(const Chains& chains);
  std::string StalledResync(const Chains& chains);
  void CheckVolumesOn(const std::set<uint32_t>& dead_chains);
  std::set<uint32_t> DeadChains(const Chains& chains);

  Cluster& cluster_;
  Instant next_look_;
  Instant paused_at_;  // when the leader's machine was last seen paused
  // By epoch, because a chain may recover and lose a copy again between two looks.
  std::map<std::pair<ChainId, Epoch>, Instant> degraded_since_;
  std::map<std::pair<ChainId, Epoch>, Instant> dead_since_;
  uint64_t syncing_ = 0;
  uint64_t resync_entries_ = 0;
  Instant progress_at_;
  HealthCounts counts_;
  absl::Status verdict_;
};

}  // namespace storpool::sim
