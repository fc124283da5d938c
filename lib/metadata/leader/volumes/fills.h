// Who copies what a clone lacks from its foreign parents (design 9.4, 9.15): one connected client
// for each fill, which reaches the data and is near it. The fills share the operator's limit for
// background work, and wait while they would take the last space of a disk.
//
// Invariants: the log has how far a fill is; whoever takes over begins there. One change of a fill
// is under way at a time, and what its client says meanwhile is looked at after it. No fill
// runs on a witness or a restricted host.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

bool MayRunFills(const State& state, const ClientRecord& client);

class Fills {
 public:
  explicit Fills(const Context& context) : context_(context), state_(context.state) {}

  void Decide();
  // A client has registered: a new process has no fill, so it is told again.
  void OnClientHere(uint32_t client);
  // Why the last session of this lineage has stopped; empty: none has, or it goes on since.
  std::string ErrorOf(uint64_t lineage) const;
  // The disk that the copy waits for space on; 0: none.
  uint32_t ShortDiskOf(uint64_t lineage) const;
  // A recovery from a mirror that missed a merge would lose old data that nobody has changed.
  bool WaitsForMirrors(const FillRecord& fill) const;
  void OnReport(uint32_t client, const FillReport& message);

 private:
  struct Order {
    uint64_t volume = 0;
    uint32_t client = 0;
    uint32_t generation = 0;
    uint64_t bytes_per_second = 0;
    uint32_t short_disk = 0;
    uint32_t cluster_level = 0;
    bool lacks_mirrors = false;
    bool operator==(const Order&) const = default;
  };

  bool IsAwake(uint32_t client, const FillRecord& fill) const;
  uint32_t BestClientFor(const FillRecord& fill) const;
  bool NeedsAnotherClient(const FillRecord& fill) const;
  // Unfinished fills, and merges that none of them holds up. A lineage has one of them at most.
  std::map<uint64_t, const FillRecord*> Runnable() const;
  Order OrderFor(const FillRecord& fill, size_t count, const std::set<uint32_t>& short_disks) const;
  void EndSession(const FillRecord& merge) const;
  void Change(const FillRecord& fill, uint32_t client, uint32_t generation, uint32_t next,
              bool done);
  void SendOrder(const FillRecord& fill, const Order& order);
  void SendStop(uint64_t lineage, uint32_t client, uint32_t generation);

  const Context& context_;
  const State& state_;
  std::map<uint64_t, Order> orders_;  // by lineage
  std::set<uint64_t> changing_;       // lineages with a change in the log
  // What came while the fill was being changed, and from which client.
  std::map<uint64_t, std::pair<uint32_t, FillReport>> late_reports_;
  struct Failed {
    std::string error;  // an alarm was raised
    Instant rests_until;
    uint32_t client = 0;
  };
  std::map<uint64_t, Failed> failed_;  // by lineage
};

}  // namespace storpool::metadata
