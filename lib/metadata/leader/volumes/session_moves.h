// Moves sessions that may write an older layer than the newest, and that no operation holds: by the
// same hold as for a snapshot, of the session alone, and without a seal (design 9.3).
//
// Invariants: a session counts as moved when it has no request out to an older layer. Until then
// its volume is busy, so every such session of a running client has a hold for the newest layer.
// A client that is down is never fenced here: it may only be cut off from metadata, and serve I/O.
#pragma once

#include <cstdint>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/volumes/hold_orders.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class SessionMoves {
 public:
  explicit SessionMoves(const Context& context) : context_(context), state_(context.state) {}

  // Whether the hold of this id is one of these.
  static bool IsMove(uint64_t id);

  void Decide();
  void OnClientHere(uint32_t client) { ResendHolds(context_, moves_, client); }
  void OnHeld(uint32_t client, const SnapshotHeld& message);
  void OnReleased(uint32_t client, const SnapshotReleased& message);

 private:
  bool IsOver(const Hold& hold, Instant now) const;
  void Step(uint64_t volume, uint32_t client, Instant now);

  const Context& context_;
  const State& state_;
  Holds moves_;  // of one session each
  uint64_t next_move_ = 1;
};

}  // namespace storpool::metadata
