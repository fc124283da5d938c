// Restore mode: chain configs and tables that the disks know better than metadata (design 6.16).
//
// Invariant: a chain continues from the newest opened config that any disk has adopted. Members
// store that an epoch has opened before they write in it, so its serving members have all data.
#pragma once

#include <cstdint>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

void TakeFoundConfig(Records& r, const NamedConfig& config, Outcome& out);
// Makes an unknown table known. Does nothing unless each of its chains was found: a new chain in
// place of a missing one would answer with zeroes.
void TakeFoundTable(Records& r, uint32_t id, Outcome& out);

}  // namespace storpool::metadata
