// Tells nodes which of their disks is to leave for being slow (slow_disks.h) or for stalling again
// and again (stalls.h). They do the rest, as for a drive that falls silent.
//
// Invariant: a disk is told to leave only while each of its chains has all of its mirrors, and
// keeps its minCopies without it. It is told to return once a chain lacks those.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/disks/slow_disks.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class SlowOrders {
 public:
  explicit SlowOrders(const Context& context) : context_(context), state_(context.state) {}

  // What a node says of a disk that it has.
  void Heard(uint32_t node, const DiskRoom& room);
  void OnHeartbeat(const PeerState& peer, const Heartbeat& beat);
  void Tick(Instant now);
  const SlowDisks& slow_disks() const { return slow_disks_; }

 private:
  void SetAsideStalling(const std::set<uint32_t>& out_on, Instant now);
  // `leaving`: all disks that may leave together with this one.
  bool CanSpare(uint32_t disk, const std::set<uint32_t>& leaving);
  bool IsNeeded(uint32_t disk);
  void Order(const SlowDisks::Slow& slow);

  const Context& context_;
  const State& state_;
  SlowDisks slow_disks_;
  Instant next_recall_;
  std::optional<std::map<uint32_t, uint32_t>> min_copies_;  // by table, if this tick needed them
};

}  // namespace storpool::metadata
