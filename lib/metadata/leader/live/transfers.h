// Transfers: the copies of a chain to a disk that are planned or running (design 5.6, 6.10). Finds
// those that have stalled, and the rate that restores redundancy before the deadline. Pure.
//
// Invariant: times count from when this leader first saw a transfer, across epochs and sessions.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "lib/base/types.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class LiveView;
class State;

struct Transfer {
  enum Kind : uint8_t { kResync, kRebuild, kRelocation };  // in order of priority

  uint32_t chain = 0;
  uint32_t source = 0;  // disks
  uint32_t target = 0;
  uint32_t source_node = 0;
  Kind kind = kResync;
  bool is_running = false;   // else it waits for the relocator
  bool is_reported = false;  // by its source; else left_bytes is a guess
  uint64_t done_bytes = 0;   // in the current session
  uint64_t left_bytes = 0;
};

// Those to disks that are up.
std::vector<Transfer> TransfersOf(const State& state, const LiveView& live);

// The setting, or its default; zero: none.
Duration RebuildDeadlineOf(const State& state);
// In percent of a disk per day; none below the feature level that defragments.
std::optional<uint32_t> DefragmentationBudgetOf(const State& state);

class TransferWatch {
 public:
  static constexpr Duration kStalledAfter = Duration::Seconds(30);

  // About once a second, with all transfers.
  void Update(const std::vector<Transfer>& transfers, Instant now);
  bool empty() const { return watched_.empty(); }

  // Running transfers without progress that are not merely queued behind others.
  std::vector<Transfer> Stalled(Instant now) const;

  // It puts no load on its disks: it has stalled, or lingers over its last blocks, as it does if
  // they are damaged. That holds until it advances itself, whatever other transfers do.
  bool IsStuck(uint32_t chain, uint32_t target) const;

  // Of the transfers that restore redundancy.
  struct Schedule {
    uint64_t left_bytes = 0;
    Duration time_left;  // until the oldest one's deadline; zero: it has passed
    RebuildPace pace;
  };
  // None if there is no such transfer.
  std::optional<Schedule> ScheduleFor(Duration deadline, Instant now) const;

 private:
  struct Watched {
    Transfer last;
    Instant since;
    Instant progress_at;
    Instant session_since;
    uint64_t least_left_bytes = UINT64_MAX;
    uint64_t session_least_left_bytes = UINT64_MAX;
    Instant shrunk_at = since;  // its own bytes left, by however little
    bool is_stuck = false;

    // True: it has made progress.
    bool Advance(const Transfer& transfer, Instant now);
  };

  std::map<std::pair<uint32_t, uint32_t>, Watched> watched_;  // by chain and target
};

}  // namespace storpool::metadata
