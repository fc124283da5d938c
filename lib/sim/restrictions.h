// The operator converts clients to restricted hosts, and gives them new tokens, amid faults. As in
// the product, a client restarts once metadata has accepted its token.
//
// Invariant: the last of Cluster::more_clients stays a full member, because only those fill.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// Without faults. Returns when the client has registered with its new token.
absl::Status Restrict(Cluster& cluster, SimClient& client);

class Restrictions {
 public:
  Restrictions(Cluster& cluster, uint64_t seed) : cluster_(cluster), random_(seed ^ 0x72657374) {}

  // Restricts some clients at once, and the others later.
  absl::Status Start();
  void Run() { runs_ = !clients_.empty(); }
  void Look();
  // Finishes the change that is under way.
  absl::Status Finish();

 private:
  void Ask();

  Cluster& cluster_;
  Random random_;
  std::vector<SimClient*> clients_;
  bool runs_ = false;
  Instant next_at_;
  SimClient* changing_ = nullptr;
  metadata::Command command_;  // for that one
  std::shared_ptr<ApiAnswer> answer_;
};

}  // namespace storpool::sim
