// The space of disks once they hold all copies that are planned for them. Pure.
//
// Invariant: a disk that is down, or catching up, has no more space here than it would have had
// without its outage. That also holds under a leader that has never heard it.
#pragma once

#include <cstdint>
#include <map>

#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

// By disk; each has only its usable, stored and free bytes.
using PlannedRooms = std::map<uint32_t, DiskRoom>;

// How to count a table of which the leader has heard no mirror.
enum class Unheard : uint8_t { kUnknown, kFullyWritten };

// Leaves out a disk that is down and is to hold nothing, and one whose data is unknown.
PlannedRooms RoomsAsPlanned(const State& state, const LiveView& live,
                            Unheard unheard = Unheard::kUnknown);

}  // namespace storpool::metadata
