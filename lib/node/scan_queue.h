// Scans of resyncs (design 5.6): one budget of memory for all sources of a node, of however many
// chains it is the tail. Those beyond it wait here.
//
// Invariant: on each disk the chain with the fewest copies goes first, then who came first, as fast
// as the throttle lets them; what is scanned or on its way to a target never exceeds the budget,
// and no disk has all of it. While the throttle is tight, a chain has one step on its way: clients'
// writes queue behind it, on the connection and in the target's log.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>

#include "absl/functional/any_invocable.h"
#include "lib/base/types.h"
#include "lib/env/reactor.h"
#include "lib/node/throttle.h"

namespace storpool::node {

class ScanQueue {
 public:
  static constexpr uint64_t kBytesMax = 64u << 20;
  // Steps under way on one disk: more make it no faster, and one that hangs keeps them for good.
  static constexpr uint64_t kRunningMax = 16;

  // `bytes_out`: what all sources have sent, and their targets have not acknowledged.
  ScanQueue(env::Reactor& reactor, const Throttle& throttle, std::function<uint64_t()> bytes_out);

  // Calls `start`, now or later. It begins one step of a scan of this disk, for a chain that has so
  // many copies. `is_behind` says whether the chain's targets have yet to acknowledge a step.
  void Add(
      DiskId disk, size_t copies, absl::AnyInvocable<void()> start,
      absl::AnyInvocable<bool() const> is_behind = [] { return false; });
  // A step has ended, and what it found was sent.
  void OnEnded(DiskId disk);
  // Its store is gone: what waits for it is dropped, and what was under way has ended.
  void Forget(DiskId disk);
  void Stop();
  // Whether steps of this disk wait, or are under way.
  bool IsBusy(DiskId disk) const;

 private:
  struct Step {
    DiskId disk;
    size_t copies;
    absl::AnyInvocable<void()> start;
    absl::AnyInvocable<bool() const> is_behind;
  };

  void Pump();

  const Throttle& throttle_;
  const std::function<uint64_t()> bytes_out_;
  std::deque<Step> waiting_;
  uint64_t running_ = 0;
  std::map<DiskId, uint64_t> running_on_;
  env::Timer timer_;
};

}  // namespace storpool::node
