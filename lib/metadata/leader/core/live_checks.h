// What speaks against a command by the volatile facts, which the state does not know: whether those
// whom it concerns are up.
#pragma once

#include "absl/status/status.h"
#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

absl::Status CheckLive(const State& state, const LiveView& live, const Command& command);

}  // namespace storpool::metadata
