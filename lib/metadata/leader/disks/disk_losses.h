// Disks that are to go out, since their nodes say that they failed; and for how long those that are
// out have been.
//
// Invariant: a failed disk stays on the list until the log has that it is out, or its node has
// joined again.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/leader/peers/id_guard.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class DiskLosses {
 public:
  explicit DiskLosses(const Context& context) : context_(context), state_(context.state) {}

  void OnFailed(const PeerState& peer, const DiskFailed& message);
  // A node has registered, with these disks.
  void OnNodeHere(const std::set<uint32_t>& disks);
  // Returns those that have gone out since the last tick.
  std::vector<uint32_t> Tick(Instant now);

  // Those that the next command takes out, with the reason of each. Not those of a node that is
  // joining: the command would be applied after the join, to the disk's next life.
  std::map<uint32_t, DiskFailed> FailedNow(const IdGuard& ids);
  // The log has that these are out.
  void OnOut(const std::map<uint32_t, DiskFailed>& disks);
  // Those that are not waited for any more.
  std::set<uint32_t> GivenUp(Instant now) const;
  // Until then; none: it is not out.
  std::optional<Duration> RebuildIn(uint32_t disk, Instant now) const;
  Duration rebuild_delay() const;
  // For people only: it may be a little outdated.
  RebuildProspect ProspectOf(uint32_t disk) const;

  // When the leader begins, and after every command.
  void NoteMaintenance(const Command& command);
  // Zero: it is overrun, or there is none.
  Duration MaintenanceLeft(uint32_t node, Instant now) const;

 private:
  struct Failure {
    uint64_t incarnation = 0;
    DiskFailed report;
  };

  struct Prospects {
    std::tuple<uint64_t, uint64_t, size_t> made_of;  // generation, version of the disks, rooms
    Instant made_at;
    std::map<uint32_t, RebuildProspect> by_disk;
  };

  const Context& context_;
  const State& state_;
  std::map<uint32_t, Failure> failed_;            // that are to go out
  std::map<uint32_t, Instant> down_since_;        // disks, as this leader saw it
  std::map<uint32_t, Instant> maintenance_ends_;  // by node
  mutable std::optional<Prospects> prospects_;    // one answer asks about many disks
};

}  // namespace storpool::metadata
