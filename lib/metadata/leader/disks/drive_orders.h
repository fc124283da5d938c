// Orders that change the drives of a running node, and what it answers (design 6.12).
//
// Always holds: an order is sent once, and only to a node that knows such; but each registration
// that lacks a disk that was added is told its path again.
#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "absl/status/statusor.h"
#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class DriveOrders {
 public:
  explicit DriveOrders(const Context& context) : context_(context) {}

  // Returns the id that it has given to the order.
  absl::StatusOr<uint64_t> Send(uint32_t node, DriveOrder order);
  // nullptr: it has not come, or long ago.
  const DriveAnswer* AnswerTo(uint64_t id) const;

  void OnHeartbeat(uint32_t node, const Heartbeat& beat);
  // `disks`: those that are known as its own.
  void OnNodeHere(const PeerState& peer, const std::set<uint32_t>& disks);

 private:
  struct Sent {
    uint32_t node = 0;
    DriveAnswer answer;  // has an id when it has come
  };

  const Context& context_;
  std::map<uint64_t, Sent> sent_;  // the newest
};

}  // namespace storpool::metadata
