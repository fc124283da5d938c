// What must hold (design 5.10): while it runs, as far as the members' states show it, and at rest,
// read from the stores themselves.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <tuple>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// Looks at all replicas now and then. The first violation is kept.
class Watch {
 public:
  explicit Watch(Cluster& cluster) : cluster_(cluster) {}

  void Look();
  // Somebody has put another disk in its place, or an older copy of it.
  void Replaced(DiskId disk);
  // Members may be dropped on purpose: one that joins again starts from nothing.
  void ForgetMembers() { seen_.clear(); }
  const absl::Status& verdict() const { return verdict_; }
  // Changes of members that waited for promises to run out (5.4).
  uint64_t lease_waits() const { return waits_.size(); }
  // Openings of the chain that had most.
  uint64_t epochs_opened() const;

 private:
  void LookAt(const SimNode& node, const node::ChainHere& here);
  void LookAtServing(ChainId chain, const chain::ReplicaStatus& status);

  Cluster& cluster_;
  absl::Status verdict_;
  std::set<std::tuple<DiskId, ChainId, Epoch>> waits_;
  std::map<ChainId, std::set<Epoch>> opened_;
  // What the serving members of an opened epoch say of themselves in one look.
  struct Members {
    uint64_t look = 0;
    Version lowest_durable, highest_committed;
  };
  // W of a store never falls in one life of its process (I7), epochs never at all.
  struct Seen {
    Epoch adopted;
    Incarnation life;
    Version committed;
  };
  // Hashed, since each look finds every replica in them, and a run has thousands of looks.
  absl::flat_hash_map<std::pair<ChainId, Epoch>, Members> members_;
  std::map<DiskId, absl::flat_hash_map<ChainId, Seen>> seen_;
  uint64_t looks_ = 0;
};

// Everything is written back and nothing is under way: pending is empty and the members of every
// chain agree on W.
absl::Status CheckSettled(Cluster& cluster);

// I3: reads every store, whose nodes must be down, and compares the mirrors of each chain block by
// block: version, kind, checksum and bytes. Holes may have been dropped.
absl::Status CheckMirrorsEqual(Cluster& cluster);

// Empty if the disk has none.
struct CopyOnDisk {
  MetadataCopyHead head;
  std::string stream;
};
// The disk's node must be down.
absl::StatusOr<CopyOnDisk> ReadMetadataCopy(Cluster& cluster, SimNode::DiskHere& disk);

}  // namespace storpool::sim
