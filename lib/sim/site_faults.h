// Faults of whole sites and of the links between them (design 6.19), in a cluster that has a
// Layout.
#pragma once

#include "absl/status/status.h"
#include "lib/base/random.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

struct SiteFault {
  enum class Kind {
    kPowerLoss,  // of `place`
    kIsolation,  // of `place`
    kLinkCut,    // between `place` and `other`
    kDataCut,    // likewise, but only for the ports of nodes
    kCount,
  };
  Kind kind = Kind::kLinkCut;
  int place = 0;
  int other = 1;
  bool is_one_way = false;
  // The etcd leader was across the cut, so the metadata leader loses the store for so long.
  Duration election = {};

  static SiteFault Draw(Random& random);
};

// Begins or ends it. What has lost power starts again at the end.
void SetSiteFault(Cluster& cluster, const SiteFault& fault, bool on);

// Makes the daemon of a place with nodes lead, in a healthy cluster.
absl::Status MoveLeaderTo(Cluster& cluster, int place);

// Lets the fault last in a healthy cluster under load, and heals the cluster. Fails unless one side
// comes to serve every chain, and no request of that side waits for more than 8 s.
absl::Status RunSiteIncident(Cluster& cluster, const SiteFault& fault);

// Fails if the witness leads.
absl::Status CheckLeader(Cluster& cluster);

}  // namespace storpool::sim
