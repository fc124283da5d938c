// What the disks of a node have done: for metadata with each heartbeat, and for metrics.
//
// Always holds: it only reads what others count.
#pragma once

#include <cstdint>
#include <map>

#include "lib/base/latencies.h"
#include "lib/env/starvation.h"
#include "lib/node/lag_meter.h"
#include "lib/node/services.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {

class ChainTable;
class DiskHost;
class Drives;

class Meter {
 public:
  Meter(Services& services, const ChainTable& chains);

  void AddActivity(Heartbeat& beat);
  // `late`: by how much this heartbeat is.
  void AddDelays(const Drives& drives, Duration late, Delays& delays);
  NodeFigures Figures();

 private:
  struct Counts {
    Incarnation life;
    Traffic traffic;
    uint64_t copied_bytes = 0;
    uint64_t cleaned_bytes = 0;
  };
  void AddDisk(DiskHost& disk, Duration span, Activity& activity);
  void AddLag(Heartbeat& beat);

  Services& services_;
  const ChainTable& chains_;
  env::Starvation starvation_;
  LagMeter lag_{services_.reactor};
  std::map<DiskId, Counts> reported_;
  Instant reported_at_;
};

}  // namespace storpool::node
