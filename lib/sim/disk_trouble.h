// What goes wrong with disks and what operators do, on top of the nemesis: requests that fail, bits
// that rot, disks that become slow, nodes that are stopped properly, volumes that are detached.
//
// Invariants: it draws from a seed of its own, so that runs without it stay as they are. Bits rot
// on one disk of a run only, in blocks that it has surely written, and only while others serve with
// it, also during a resync: what they have must be enough, unless it is still pending there
// (Feature::kPendingRot). Nothing wrong may ever be read (4.12).
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "lib/base/limits.h"
#include "lib/base/random.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

class DiskTrouble {
 public:
  DiskTrouble(Cluster& cluster, Features features, uint64_t seed);

  // When there is something to do, and doing it.
  Instant next() const;
  void Act();
  // No more of it. Nodes whose disk has failed must be started again.
  void End();
  // What has rotted and was not healed is made good again, so that mirrors can be compared.
  void Unrot();

 private:
  void Strike();
  void FailDisk(SimNode& node, DiskId disk);
  void Slow(DiskId disk);
  void Silence(DiskId disk);
  // In every chain in which the disk that rots serves, another disk does too.
  bool OthersServe() const;
  std::vector<const BatchWritten*> BatchesToRot(bool with_pending_copies) const;
  void Rot();
  void StopNode(SimNode& node);
  void Detach();
  void Attach();
  void Later(Duration delay, std::function<void()> fn);
  Duration Span();
  void Count(Feature feature) { ++cluster_.site().work[feature]; }

  using Sector = std::array<uint8_t, kSectorBytes>;
  struct Flip {
    uint64_t offset_bytes;
    int bit;
    Sector rotten;  // what is around it since
  };
  static Sector Around(const env::MemoryDisk& medium, uint64_t offset_bytes);
  // Where the rotten disk writes its log.
  env::MemoryDisk& rotten_medium() const {
    return rotten_disk_->journal ? *rotten_disk_->journal : rotten_disk_->disk;
  }
  Cluster& cluster_;
  Random random_;
  const Features features_;
  Instant strike_;
  std::multimap<Instant, std::function<void()>> plans_;
  SimNode::DiskHere* rotten_disk_ = nullptr;
  std::vector<Flip> flips_;
};

}  // namespace storpool::sim
