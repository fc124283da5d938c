// How much volume data a chain table can hold. Pure.
//
// Chunks are spread evenly over a table's chains, so the disk with the least space per chain is
// full first and sets the limit. Tables that share disks share this space.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"

namespace storpool::health {

struct TableCapacity {
  uint64_t capacity_bytes = 0;   // if its disks were empty
  uint64_t available_bytes = 0;  // until the first disk is full
  uint64_t movable_bytes = 0;    // of those, what a move may take
};

// While chains move, both their old and their new disks count. Disks that are out do not.
TableCapacity CapacityOfTable(uint32_t table, const metadata::State& state,
                              const metadata::LiveView& live);

// What a volume that moves to `place` can store there. A table with id 0 is yet to be made. None if
// no disk there has reported its space.
std::optional<uint64_t> AvailableForMove(const Table& place, const metadata::State& state,
                                         const metadata::LiveView& live);

// nullptr if the disk is not up or has not reported yet.
const DiskRoom* SpaceOfDisk(uint32_t disk, const metadata::State& state,
                            const metadata::LiveView& live);

}  // namespace storpool::health
