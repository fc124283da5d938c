// Whether the serving members of a chain's last opened config can open it again. Naming, recovery
// and the findings all judge by this. Pure.
#pragma once

#include <cstdint>

#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

enum class MirrorState {
  kIntact,
  kAbsent,      // its disk is down, ejected or forgotten
  kReplaced,    // its disk id now belongs to another store
  kLostWrites,  // it lacks records that it had reported as durable
};

// `live` may be nullptr: then only what disks said when they registered counts.
MirrorState StateOfMirror(const State& state, const LiveView* live, const ChainRecord& record,
                          const ChainMember& member);

// The chain was opened once, and none of the mirrors that served it last is intact.
bool IsDown(const State& state, const LiveView& live, const ChainRecord& record);

// The disk has not restarted since the newest config named it as serving (design 5.3b).
bool IsSameLife(const ChainRecord& record, const Disk& disk);

// The disk's last report; nullptr if it serves the chain, has nothing of it, or has not reported.
const ChainCopy* ReportedCopy(const LiveView& live, const Disk& disk, uint32_t chain);
bool HasReportedCopies(const LiveView& live, const Disk& disk);

}  // namespace storpool::metadata
