// What happens to locations, schedules and jobs when metadata has gone back. Pure.
//
// Invariant: everybody who reads the state applies this before acting on it, so nothing from an
// older state changes a volume or repository until the operator confirms it.
#pragma once

#include <cstdint>
#include <string>

#include "lib/backup/state/state.h"

namespace storpool::backup {

// `version` is that of metadata, read after the state.
State AfterRestores(State state, uint64_t version);

std::string WhyPaused(const BackupLocation& location);

}  // namespace storpool::backup
