// Makes snapshots of attached volumes (design 9.3): holds the sessions of a group, releases them
// together, and seals the snapshots if all went on in time and the new lines are durable.
//
// Invariants: an operation is sealed only when every session held until its release; else it is
// given up, with a reason for whoever asked. The log has the operations, and this has the holds.
#pragma once

#include <cstdint>
#include <string>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/volumes/hold.h"
#include "lib/metadata/leader/volumes/hold_orders.h"
#include "lib/metadata/leader/volumes/line_progress.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Snapshots {
 public:
  // `lines` outlives this.
  Snapshots(const Context& context, const LineProgress& lines)
      : context_(context), state_(context.state), lines_(lines) {}

  void Decide();
  void OnApplied(const Events& events);
  // Before a command with this is in the log.
  void MakeWay(const Reassign& move);
  void OnClientHere(uint32_t client) { ResendHolds(context_, holds_, client); }
  void OnHeld(uint32_t client, const SnapshotHeld& message);
  void OnReleased(uint32_t client, const SnapshotReleased& message);

 private:
  void Step(const OperationRecord& operation, Instant now);
  bool MayHold(const OperationRecord& operation, Hold& hold);
  void Seal(uint64_t operation, Hold& hold);
  std::string WhoIsLate(const OperationRecord& operation, const Hold& hold) const;
  void GiveUp(uint64_t operation, Hold& hold);

  const Context& context_;
  const State& state_;
  const LineProgress& lines_;
  Holds holds_;  // by operation
};

}  // namespace storpool::metadata
