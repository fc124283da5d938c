#include "lib/health/capacity.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>

namespace storpool::health {

const DiskRoom* SpaceOfDisk(uint32_t disk, const metadata::State& state,
                            const metadata::LiveView& live) {
  const metadata::DiskRecord* record = state.FindDisk(disk);
  return record != nullptr && record->disk().state() == Disk::UP ? live.room(disk) : nullptr;
}

TableCapacity CapacityOfTable(uint32_t table, const metadata::State& state,
                              const metadata::LiveView& live) {
  std::map<uint32_t, uint64_t> chains_on;
  uint64_t chains = 0;
  for (const uint32_t chain : state.ChainsOfTable(table)) {
    const metadata::ChainRecord& record = *state.FindChain(chain);
    std::set<uint32_t> disks(record.desired().begin(), record.desired().end());
    for (const ChainMember& member : record.config().named().members()) disks.insert(member.disk());
    for (const uint32_t disk : disks) ++chains_on[disk];
    ++chains;
  }
  std::optional<TableCapacity> least;
  for (const auto& [disk, count] : chains_on) {
    const DiskRoom* space = SpaceOfDisk(disk, state, live);
    if (space == nullptr) continue;
    // Not free_bytes, which leaves out the credits that chains hold for their next writes.
    const uint64_t unused =
        metadata::IsFull(*space)
            ? 0
            : space->usable_bytes() - std::min(space->usable_bytes(), space->stored_bytes());
    const TableCapacity limit = {space->usable_bytes() * chains / count, unused * chains / count};
    const TableCapacity before = least.value_or(limit);
    least = {std::min(before.capacity_bytes, limit.capacity_bytes),
             std::min(before.available_bytes, limit.available_bytes)};
  }
  return least.value_or(TableCapacity());
}

}  // namespace storpool::health
