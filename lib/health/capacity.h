// How much volume data a chain table can hold. Pure.
//
// Chunks are spread evenly over a table's chains, so the disk with the least space per chain is
// full first and sets the limit. Tables that share disks share this space.
//
// Invariant: every planned copy counts, so no figure rises because a disk is down.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/leader/live/planned_space.h"
#include "lib/metadata/state/state.h"

namespace storpool::health {

struct TableCapacity {
  uint64_t capacity_bytes = 0;   // if its disks were empty
  uint64_t available_bytes = 0;  // until the first disk is full
  uint64_t movable_bytes = 0;    // of those, what a move may take
  bool is_known = true;          // else nothing is offered: no report covers the data of some disk
};

// While chains move, both their old and their new disks count.
TableCapacity CapacityOfTable(uint32_t table, const metadata::State& state,
                              const metadata::PlannedRooms& rooms);

// What a volume that moves to `place` can store there. A table with id 0 is yet to be made. None if
// that is not known.
std::optional<uint64_t> AvailableForMove(const Table& place, const metadata::State& state,
                                         const metadata::LiveView& live);

// nullptr if the disk is not up or has not reported yet.
const DiskRoom* SpaceOfDisk(uint32_t disk, const metadata::State& state,
                            const metadata::LiveView& live);

}  // namespace storpool::health
