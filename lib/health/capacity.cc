#include "lib/health/capacity.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include "lib/metadata/leader/live/move_checks.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/core/find_by_name.h"

namespace storpool::health {
namespace {

// Not free_bytes, which leaves out the credits that chains hold for their next writes.
uint64_t UnusedBytes(const DiskRoom& space) {
  if (metadata::IsFull(space)) return 0;
  return space.usable_bytes() - std::min(space.usable_bytes(), space.stored_bytes());
}

// A move that is yet to begin does not count on those credits.
uint64_t BytesForNewMove(const DiskRoom& space) {
  const uint64_t left = space.usable_bytes() / 100 * metadata::kPercentLeftByCopies;
  return std::min(metadata::BytesForCopies(space),
                  space.free_bytes() - std::min(space.free_bytes(), left));
}

}  // namespace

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
    const uint64_t unused = UnusedBytes(*space);
    const TableCapacity limit = {space->usable_bytes() * chains / count, unused * chains / count,
                                 BytesForNewMove(*space) * chains / count};
    const TableCapacity before = least.value_or(limit);
    least = {std::min(before.capacity_bytes, limit.capacity_bytes),
             std::min(before.available_bytes, limit.available_bytes),
             std::min(before.movable_bytes, limit.movable_bytes)};
  }
  return least.value_or(TableCapacity());
}

std::optional<uint64_t> AvailableForMove(const Table& place, const metadata::State& state,
                                         const metadata::LiveView& live) {
  if (place.id() != 0) {
    const TableCapacity table = CapacityOfTable(place.id(), state, live);
    return table.capacity_bytes == 0 ? std::nullopt : std::optional(table.movable_bytes);
  }
  std::optional<uint64_t> least;
  for (const auto& [name, copies] : metadata::CopiesByGroupOf(place)) {
    const PlacementGroup* group = metadata::FindGroup(state.records(), name);
    if (group == nullptr) continue;
    std::optional<uint64_t> unused;
    for (const uint32_t disk : group->disks()) {
      const DiskRoom* space = SpaceOfDisk(disk, state, live);
      if (space != nullptr) unused = unused.value_or(0) + BytesForNewMove(*space);
    }
    if (unused) least = std::min(least.value_or(UINT64_MAX), *unused / copies);
  }
  return least;
}

}  // namespace storpool::health
