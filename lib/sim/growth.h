// Splits the chain tables of a cluster and moves its attached volumes between them and back, at
// random moments and whatever else is going on (design 5.12, 9.14).
//
// Invariant: it draws from its own random numbers. Refusals are expected, and ignored.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// What was asked for, and in which state the source or the destination was.
struct MoveCounts {
  struct Asked {
    uint64_t all = 0, while_down = 0, while_full = 0;
  };
  Asked starts, cancels;
};

class Growth {
 public:
  // With so few, every chain holds several chunks of a small volume. See ClusterOptions::chains.
  static constexpr uint32_t kFirstChains = 2;

  Growth(Cluster& cluster, Features features, uint64_t seed)
      : cluster_(cluster), features_(features), random_(seed ^ 0x9b0577a1) {}

  void Run(bool runs) { runs_ = runs; }
  // Every few milliseconds.
  void Look();
  const MoveCounts& counts() const { return counts_; }

 private:
  void Count();
  void Split();
  void Move();
  bool HasDownChain();
  bool HasFullDisk();

  Cluster& cluster_;
  const Features features_;
  Random random_;
  bool runs_ = false;
  Instant next_;
  std::map<uint64_t, uint32_t> chains_;  // by table
  std::shared_ptr<ApiAnswer> move_;
  bool is_cancel_ = false;  // of move_
  bool had_trouble_ = false;
  MoveCounts counts_;
};

}  // namespace storpool::sim
