// How many chains a command has to name for the table that it makes (design 5). The leader asks
// before it proposes; Apply only takes the number, so this may change from release to release.
#pragma once

#include <cstdint>

#include "lib/metadata/state/records.h"

namespace storpool::metadata {

// 0: it makes no table, as things are now, or the cluster's level knows only tables of 64.
uint32_t TableChainsFor(const Records& r, const Command& command);

}  // namespace storpool::metadata
