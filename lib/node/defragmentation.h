// Decides when one disk copies its fragmented ranges together (design 4.9). The store does the
// work, a step at a time.
//
// Invariants: a step begins only while clients leave the disk idle half the time, no resync reads
// from it, the governor allows it, and the wear budget is paid in a durable note. Nothing happens
// until metadata has sent a budget, which it does from feature level 6.
#pragma once

#include <cstdint>

#include "lib/chunkstore/chunk_store.h"
#include "lib/env/reactor.h"
#include "lib/node/services.h"
#include "lib/node/wear_budget.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {

class DiskHost;

class Defragmentation : private chunkstore::DefragmentOp {
 public:
  // Both outlive it.
  Defragmentation(Services& services, DiskHost& disk);

  // Reports, and begins work that has appeared. So an idle disk needs no timer.
  void OnHeartbeat(DiskRoom& room);
  // Before the store is closed.
  void Stop();

 private:
  // The time of clients' requests in the store, since it was opened.
  struct ClientWork {
    uint64_t measured_ns = 0;
    uint64_t least_ns = 0;  // by their number and size
  };

  DiskDefragmentation::State Assess();
  bool AreClientsBusy();
  bool IsDiskBusy();
  void GoOn();
  void OnDone() override;
  uint64_t Save();

  Services& services_;
  DiskHost& disk_;
  WearBudget budget_;
  uint64_t saved_debt_bytes_;
  bool is_waiting_ = false;  // for the store: a step or a note
  bool stopped_ = false;
  Instant step_began_;
  Instant space_retry_at_;
  Instant window_began_;
  ClientWork before_window_;
  bool was_busy_ = true;
  // Since nothing was left.
  uint64_t done_bytes_ = 0;
  uint64_t done_bytes_at_beat_ = 0;
  uint64_t bytes_per_second_ = 0;
  Instant beat_at_;
  env::Timer timer_;
};

}  // namespace storpool::node
