// Whether a volume can move to a place now (design 9.14). The command, the switch and the copy all
// judge by this. Pure.
#pragma once

#include <cstdint>
#include <set>

#include "absl/status/status.h"
#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

// The share of a disk that copies leave to the writes of clients.
inline constexpr uint64_t kPercentLeftByCopies = 5;

// What copies may still take of a disk.
uint64_t BytesForCopies(const DiskRoom& room);
// The disks of which copies may take nothing more, once they hold what is planned for them.
std::set<uint32_t> DisksShortOfSpace(const State& state, const LiveView& live);
// One of `disks` that holds chains of the table, or is to; 0 if there is none.
uint32_t DiskOfTableAmong(const State& state, uint32_t table, const std::set<uint32_t>& disks);

// Some chain of the table serves with fewer copies than it is to have.
bool LacksMirrors(const State& state, const LiveView& live, uint32_t table);
// A disk of the table on which merges come near to cancelling a move or purging the trash; 0 if
// there is none.
uint32_t DiskThatPausesMerges(const State& state, const LiveView& live, uint32_t table);
// The same once a new merge into the lineage has copied so much, and the running ones have ended.
uint32_t DiskShortForMerge(const State& state, const LiveView& live, uint64_t lineage,
                           uint64_t copied_bytes);

// OK also if the request moves nothing, or fails for another reason.
absl::Status CheckMove(const State& state, const LiveView& live, const VolumeUpdateRequest& update,
                       const Volume& volume);

}  // namespace storpool::metadata
