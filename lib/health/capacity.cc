#include "lib/health/capacity.h"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lib/metadata/leader/live/move_checks.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/cluster/sites.h"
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

// The data that fits if it has so many copies, and no failure domain holds more than `most`.
uint64_t FitInDomains(const std::map<std::string, uint64_t>& domains, uint32_t copies,
                      uint32_t most) {
  std::vector<uint64_t> largest_first;
  uint64_t rest = 0;
  for (const auto& [name, bytes] : domains) rest += largest_first.emplace_back(bytes);
  std::ranges::sort(largest_first, std::greater());
  uint64_t fits = rest / copies;
  for (const uint64_t bytes : largest_first) {
    if (copies <= most) break;
    copies -= most;
    rest -= bytes;
    fits = std::min(fits, rest / copies);
  }
  return fits;
}

// A new table takes only disks that are up. Its copies spread over nodes and sites, and those that
// are down still limit it.
std::optional<uint64_t> AvailableInGroup(const PlacementGroup& group, uint32_t copies,
                                         const metadata::State& state,
                                         const metadata::PlannedRooms& rooms) {
  const metadata::Sites sites(state.records());
  std::map<std::string, uint64_t> by_node, by_site;
  uint64_t up = 0;
  for (const uint32_t id : group.disks()) {
    const metadata::DiskRecord* record = state.FindDisk(id);
    if (record == nullptr) continue;
    const Disk& disk = record->disk();
    if (disk.state() == Disk::UP && !rooms.contains(id)) return std::nullopt;
    const uint64_t bytes = rooms.contains(id) ? BytesForNewMove(rooms.at(id)) : 0;
    by_node[std::to_string(disk.node())] += bytes;
    by_site[sites.OfNode(disk.node())] += bytes;
    if (disk.state() == Disk::UP) up += bytes;
  }
  if (by_node.empty()) return std::nullopt;
  const auto fit = [copies](const std::map<std::string, uint64_t>& domains) {
    const auto used = static_cast<uint32_t>(std::min<size_t>(domains.size(), copies));
    return FitInDomains(domains, copies, copies - used + 1);
  };
  return std::min({up / copies, fit(by_node), fit(by_site)});
}

}  // namespace

const DiskRoom* SpaceOfDisk(uint32_t disk, const metadata::State& state,
                            const metadata::LiveView& live) {
  const metadata::DiskRecord* record = state.FindDisk(disk);
  return record != nullptr && record->disk().state() == Disk::UP ? live.room(disk) : nullptr;
}

TableCapacity CapacityOfTable(uint32_t table, const metadata::State& state,
                              const metadata::PlannedRooms& rooms) {
  std::map<uint32_t, uint64_t> chains_on;
  std::set<uint32_t> planned;
  uint64_t chains = 0;
  for (const uint32_t chain : state.ChainsOfTable(table)) {
    const metadata::ChainRecord& record = *state.FindChain(chain);
    std::set<uint32_t> disks(record.desired().begin(), record.desired().end());
    planned.insert(disks.begin(), disks.end());
    for (const ChainMember& member : record.config().named().members()) disks.insert(member.disk());
    for (const uint32_t disk : disks) ++chains_on[disk];
    ++chains;
  }
  std::optional<TableCapacity> least;
  for (const auto& [disk, count] : chains_on) {
    const metadata::DiskRecord* record = state.FindDisk(disk);
    if (record == nullptr) continue;
    TableCapacity limit = {.capacity_bytes = record->disk().size_bytes() * chains / count,
                           .is_known = false};
    if (const auto room = rooms.find(disk); room != rooms.end()) {
      const DiskRoom& space = room->second;
      limit = {space.usable_bytes() * chains / count, UnusedBytes(space) * chains / count,
               BytesForNewMove(space) * chains / count};
    } else if (record->disk().state() != Disk::UP && !planned.contains(disk)) {
      continue;  // It is leaving.
    }
    const TableCapacity before = least.value_or(limit);
    least = {std::min(before.capacity_bytes, limit.capacity_bytes),
             std::min(before.available_bytes, limit.available_bytes),
             std::min(before.movable_bytes, limit.movable_bytes),
             before.is_known && limit.is_known};
  }
  return least.value_or(TableCapacity());
}

std::optional<uint64_t> AvailableForMove(const Table& place, const metadata::State& state,
                                         const metadata::LiveView& live) {
  const metadata::PlannedRooms rooms = metadata::RoomsAsPlanned(state, live);
  if (place.id() != 0) {
    const TableCapacity table = CapacityOfTable(place.id(), state, rooms);
    return table.is_known ? std::optional(table.movable_bytes) : std::nullopt;
  }
  std::optional<uint64_t> least;
  for (const auto& [name, copies] : metadata::CopiesByGroupOf(place)) {
    const PlacementGroup* group = metadata::FindGroup(state.records(), name);
    if (group == nullptr) continue;
    if (const std::optional<uint64_t> fits = AvailableInGroup(*group, copies, state, rooms))
      least = std::min(least.value_or(UINT64_MAX), *fits);
  }
  return least;
}

}  // namespace storpool::health
