// Rotates the cluster secret again and again as an operator would, and stops and starts the key
// server, at random moments and whatever else is going on.
//
// Invariant: it draws from its own random numbers. Refusals are expected, and it asks again.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

class KeyChanges {
 public:
  KeyChanges(Cluster& cluster, uint64_t seed);

  // The cluster needs ClusterOptions::keyrings.
  void StartRotations() { rotates_ = true; }
  // The rotation in progress is the last. An error if it does not end.
  absl::Status FinishRotations();
  // With false, the key server is up and stays so.
  void RunOutages(bool has_outages);
  // Every few milliseconds.
  void Look();
  // An error once two hosts, running or not, could not have authenticated each other.
  const absl::Status& verdict() const { return verdict_; }
  uint64_t rotations() const { return secrets_.back().number - 1; }

 private:
  void CheckAllCanConnect();
  void TakeStep();
  bool IsRotationOver();
  void Ask(SecretRotation::Phase phase);

  Cluster& cluster_;
  Random random_;
  bool rotates_ = false, has_outages_ = false;
  Instant next_step_, next_outage_;
  std::vector<ClusterKey> secrets_;        // of the newest cluster file
  std::vector<std::string> without_file_;  // hosts
  std::shared_ptr<ApiAnswer> asked_;
  absl::Status verdict_;
};

}  // namespace storpool::sim
