// The fault "one machine is cloned": a copy of a node, of the client or of a metadata daemon runs
// on another host with the same id, and is started again and again. It has its own random stream.
//
// Invariant: until the clone is detected, only metadata restarts, because a clone of a machine that
// is down cannot be told from its replacement. After that all faults may strike, and the clone
// must never be admitted (design 6.18).
#pragma once

#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "lib/base/random.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

class ClonedMachine {
 public:
  ClonedMachine(Cluster& cluster, uint64_t seed) : cluster_(cluster), random_(seed ^ 0x636c6f6e) {}

  // Runs the world until the clone is detected. The clone then stays for `time`.
  absl::Status Start(Duration time);
  // Between turns.
  void Look();
  const absl::Status& verdict() const { return verdict_; }

 private:
  enum class Role { kNone, kNode, kClient, kMetadata };

  void Boot();
  void PowerOff();
  bool IsDetected() const;
  bool IsAdmitted() const;

  Cluster& cluster_;
  Random random_;
  Role role_ = Role::kNone;
  size_t original_ = 0;  // among the machines of its role
  std::unique_ptr<SimNode> node_;
  std::unique_ptr<SimClient> client_;
  Instant boot_at_ = Instant::Max();
  Instant end_ = Instant::Max();
  absl::Status verdict_;
};

}  // namespace storpool::sim
