// Rebuilds lost tables of the index from the records in the segments (design 4.18).
//
// Invariants: it changes memory only, so a crash before the next checkpoint just repeats it. It
// inserts only entries that were committed. A chunk that may have lost entries either matches the
// digest in its checkpoint afterwards, or has an uncertain range. All counters are exact again.
#pragma once

#include "lib/chunkstore/segment_scan.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

// The store is as its checkpoint says, which was taken at `checkpoint`; free segments are listed,
// and the log is not replayed yet. Adds to core.repairs.
Task RepairIndex(StoreCore& core, BatchOrder checkpoint);

}  // namespace storpool::chunkstore
