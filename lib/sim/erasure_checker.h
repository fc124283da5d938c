// Checks that no store erases a volume or snapshot without a recorded deletion (design 6.15).
//
// Invariant: after a rollback it judges by what existed before, not by what metadata still knows.
// The first violation is kept.
#pragma once

#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

class ErasureChecker {
 public:
  explicit ErasureChecker(Cluster& cluster) : cluster_(cluster) {}

  // Between turns. Erasures wait while metadata is down.
  void Look();
  // Metadata is about to lose its memory; nobody deletes anything until TrustMetadata.
  void RememberVolumes() { remembered_ = LiveVolumes(); }
  void TrustMetadata() { remembered_.reset(); }
  const absl::Status& verdict() const { return verdict_; }

 private:
  // With `layer` set for volumes, too.
  std::vector<Volume> LiveVolumes() const;

  Cluster& cluster_;
  std::optional<std::vector<Volume>> remembered_;
  absl::Status verdict_;
};

}  // namespace storpool::sim
