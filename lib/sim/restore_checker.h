// Checks that a restore or rollback of metadata loses nothing, and that the disks have the whole
// state (design 6.13, 6.16).
//
// Invariant: records are compared by reflection, so a new field or kind of record is covered. The
// first violation is kept.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// The leader's state at one moment.
struct NewestState {
  // Runs until so many nodes have the state on their disks, and no operation is under way.
  static absl::StatusOr<NewestState> AwaitOnDisks(Cluster& cluster, size_t nodes);

  env::MemoryKeyValueStore store;
  uint64_t version = 0;
  std::vector<ClusterKey> secrets;  // that metadata accepts
};

class RestoreChecker {
 public:
  explicit RestoreChecker(SimMetadata& metadata);
  RestoreChecker(const RestoreChecker&) = delete;
  RestoreChecker& operator=(const RestoreChecker&) = delete;
  ~RestoreChecker();

  // Metadata is about to lose this state. It must have it again when it has taken the copy from the
  // disks, and still when restore mode ends.
  void Expect(NewestState newest);
  const absl::Status& verdict() const { return verdict_; }

 private:
  void OnWrite(const env::KeyValueStore& store, const env::KeyValueBatch& batch);

  SimMetadata& metadata_;
  std::optional<NewestState> newest_;
  bool is_taken_ = false;
  absl::Status verdict_;
};

// Reads the disks of all nodes, which must be down. Each node has `newest`, and no disk a secret.
absl::Status CheckMetadataCopies(Cluster& cluster, const NewestState& newest);

}  // namespace storpool::sim
