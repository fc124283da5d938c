// A volume that moves to another template while it is in use (design 9.14): it pauses, and goes on
// in a new session without its callers noticing.
#include <utility>

#include "lib/base/check.h"
#include "lib/client/volume/times.h"
#include "lib/client/volume/volume.h"

namespace storpool::client {

void Volume::SetMove(uint64_t id) {
  if (!ended_.ok() || std::exchange(move_id_, id) == id) return;
  Resume();
  if (id == 0) return;
  pause_state_ = PauseState::kDraining;
  pause_timer_.StartIn(kDrainForMove);
  CheckPaused();
}

// Once it has said so, metadata may fence the session at any moment, so there is no timeout.
void Volume::CheckPaused() {
  if (pause_state_ != PauseState::kDraining || HasRequests()) return;
  pause_state_ = PauseState::kPaused;
  pause_timer_.Stop();
  events_.OnHeld(identity_.session, move_id_);
}

void Volume::Resume() {
  pause_timer_.Stop();
  const bool has_missed_maps =
      std::exchange(pause_state_, PauseState::kNone) == PauseState::kPaused;
  if (has_missed_maps && ended_.ok()) OnMap();
  while (Call* call = paused_calls_.PopFront()) Admit(call);
}

void Volume::ContinueAs(VolumeIdentity identity) {
  SP_CHECK(pause_state_ == PauseState::kPaused && !HasRequests());
  identity_ = std::move(identity);
  hold_timer_.Stop();
  hold_id_ = undrained_id_ = move_id_ = 0;
  tables_.clear();
  nothing_here_.clear();
  BeginSession();
  Resume();
}

}  // namespace storpool::client
