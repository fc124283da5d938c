// Reads back what the next opening begins with: both superblocks, the contents of their root, and
// the header of the segment in which the log goes on. A store that runs needs none of them.
//
// Always holds: it changes nothing; its answer counts only if no checkpoint was under way when it
// began, and the superblocks' generation is still the same when it ends.
#pragma once

#include <cstdint>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

struct RootDamage {
  uint32_t superblocks = 0;
  uint32_t contents = 0;  // copies
  bool log_header = false;

  uint32_t count() const { return superblocks + contents + (log_header ? 1 : 0); }
};

Task CheckRoot(StoreCore& core, RootDamage* damage);

// Fails if neither superblock can be read, or neither copy of the journal's table. Usually it reads
// one block of each drive.
Task CheckDrivesRead(StoreCore& core);

}  // namespace storpool::chunkstore
