#include "lib/metadata/leader/live/move_checks.h"

#include <algorithm>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/leader/live/planned_space.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/move_source.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {
namespace {

// A node that a new leader has not heard yet is not known to be down.
bool IsDiskThere(const State& state, const LiveView& live, uint32_t id) {
  const DiskRecord* disk = state.FindDisk(id);
  if (disk == nullptr || disk->disk().state() != Disk::UP) return false;
  const PeerFacts node = live.node(disk->disk().node());
  return node.up || node.change == 0;
}

// Why some chain of the table cannot serve with so many copies; empty if all can.
std::string WhyTooFewCopies(const State& state, const LiveView& live, uint32_t table,
                            uint32_t copies) {
  std::set<uint32_t> lacking;
  bool has_too_few = false, has_none = false;
  for (const uint32_t chain : state.ChainsOfTable(table)) {
    const ChainRecord& record = *state.FindChain(chain);
    std::set<uint32_t> serving;
    for (const ChainMember& m : LastOpened(record).members()) {
      if (m.role() == CHAIN_ROLE_SERVING && IsDiskThere(state, live, m.disk()) &&
          StateOfMirror(state, &live, record, m) == MirrorState::kIntact) {
        serving.insert(m.disk());
      }
    }
    for (const uint32_t disk : record.desired()) {
      if (LastOpened(record).members().empty() && IsDiskThere(state, live, disk)) {
        serving.insert(disk);
      }
    }
    if (serving.size() >= copies) continue;
    has_too_few = true;
    has_none = has_none || serving.empty();
    for (const uint32_t disk : record.desired()) {
      if (!serving.contains(disk)) lacking.insert(disk);
    }
  }
  if (!has_too_few) return "";
  return absl::StrCat(
      has_none ? "is down" : absl::StrCat("has fewer than the ", copies, " copies of minCopies"),
      lacking.empty() ? "" : " (disks " + absl::StrJoin(lacking, ", ") + ")");
}

std::set<uint32_t> DisksWhere(const State& state, const LiveView& live,
                              bool (*holds)(const DiskRoom&)) {
  std::set<uint32_t> disks;
  for (const auto& [disk, room] : RoomsAsPlanned(state, live)) {
    if (holds(room)) disks.insert(disk);
  }
  return disks;
}

using Shares = std::map<uint32_t, uint64_t>;  // bytes by disk

Shares SharesOfDisks(const State& state, uint32_t table, uint64_t bytes) {
  const std::vector<uint32_t> chains = state.ChainsOfTable(table);
  Shares shares;
  for (const uint32_t chain : chains) {
    for (const uint32_t disk : state.FindChain(chain)->desired())
      shares[disk] += bytes / chains.size();
  }
  return shares;
}

// Without replication.
uint64_t BytesInTablesOfParents(const State& state, const LiveView& live, uint64_t lineage) {
  std::set<uint32_t> tables;
  for (const uint64_t parent : state.Ancestors(lineage))
    tables.insert(state.FindLine(parent)->table());
  uint64_t bytes = 0;
  for (const uint32_t table : tables) {
    for (const uint32_t disk : state.DisksOfTable(table)) {
      const DiskRoom* room = live.room(disk);
      if (room != nullptr) bytes += room->stored_bytes() / state.FindTable(table)->replication();
    }
  }
  return bytes;
}

// The most that other lineages' fills or merges may still copy to these disks.
void AddCopiesLeft(const State& state, const LiveView& live,
                   const std::map<uint64_t, FillRecord>& fills, uint64_t own, Shares& needed) {
  for (const auto& [lineage, fill] : fills) {
    if (lineage == own || fill.done() || fill.returns() || fill.next() >= fill.end()) continue;
    // Not a share of it by progress: the data may all lie at the end.
    const uint64_t most = fill.merge().has_copied_bytes()
                              ? fill.merge().copied_bytes()
                              : BytesInTablesOfParents(state, live, lineage);
    const uint64_t left_bytes = std::min(most, uint64_t{fill.end() - fill.next()} * kChunkBytes);
    for (const auto& [disk, bytes] :
         SharesOfDisks(state, state.FindLine(lineage)->table(), left_bytes)) {
      if (needed.contains(disk)) needed[disk] += bytes;
    }
  }
}

uint64_t MarginOf(const DiskRoom& room) { return room.usable_bytes() / 100 * kPercentLeftByCopies; }

bool FitsMerges(const State& state, const DiskRoom& room, uint64_t bytes) {
  const bool purges =
      !state.records().trash.empty() && room.free_bytes() < bytes + 2 * MarginOf(room);
  return room.usable_bytes() == 0 || (!purges && BytesForCopies(room) >= bytes + MarginOf(room));
}

}  // namespace

// Not by free_bytes, which leaves out the credits that chains hold for their next writes.
uint64_t BytesForCopies(const DiskRoom& room) {
  const uint64_t most = room.usable_bytes() / 100 * (100 - kPercentLeftByCopies);
  return IsFull(room) ? 0 : most - std::min(most, room.stored_bytes());
}

std::set<uint32_t> DisksShortOfSpace(const State& state, const LiveView& live) {
  return DisksWhere(state, live, [](const DiskRoom& room) {
    return room.usable_bytes() > 0 && BytesForCopies(room) == 0;
  });
}

uint32_t DiskOfTableAmong(const State& state, uint32_t table, const std::set<uint32_t>& disks) {
  if (disks.empty()) return 0;
  std::set<uint32_t> holders = state.DisksOfTable(table);
  for (const uint32_t chain : state.ChainsOfTable(table)) {
    const auto& planned = state.FindChain(chain)->desired();
    holders.insert(planned.begin(), planned.end());
  }
  const auto found = std::ranges::find_first_of(holders, disks);
  return found == holders.end() ? 0 : *found;
}

bool LacksMirrors(const State& state, const LiveView& live, uint32_t table) {
  uint32_t copies = state.FindTable(table)->replication();
  for (const uint32_t chain : state.ChainsOfTable(table)) {
    copies = std::min<uint32_t>(copies, state.FindChain(chain)->desired_size());
  }
  return !WhyTooFewCopies(state, live, table, copies).empty();
}

uint32_t DiskThatPausesMerges(const State& state, const LiveView& live, uint32_t table) {
  Shares needed = SharesOfDisks(state, table, 0);
  AddCopiesLeft(state, live, state.fills(), 0, needed);
  for (const auto& [disk, room] : RoomsAsPlanned(state, live)) {
    if (needed.contains(disk) && !FitsMerges(state, room, needed[disk])) return disk;
  }
  return 0;
}

uint32_t DiskShortForMerge(const State& state, const LiveView& live, uint64_t lineage,
                           uint64_t copied_bytes) {
  if (copied_bytes == 0) return 0;
  Shares needed = SharesOfDisks(state, state.FindLine(lineage)->table(), copied_bytes);
  AddCopiesLeft(state, live, state.fills(), 0, needed);  // Its own move may fill another layer.
  AddCopiesLeft(state, live, state.merges(), lineage, needed);
  for (const auto& [disk, room] : RoomsAsPlanned(state, live)) {
    if (!needed.contains(disk) || room.usable_bytes() == 0) continue;
    // What chains have reserved is of no use to the guests of other chains.
    const bool takes_from_guests = room.free_bytes() < needed[disk] + MarginOf(room);
    if (takes_from_guests || !FitsMerges(state, room, needed[disk])) return disk;
  }
  return 0;
}

absl::Status CheckMove(const State& state, const LiveView& live, const VolumeUpdateRequest& update,
                       const Volume& volume) {
  const Records& r = state.records();
  const std::optional<Table> place = DestinationOf(r, update, volume);
  if (!place) return absl::OkStatus();
  const Table& own = *state.FindTable(state.FindLine(volume.lineage())->table());
  const std::string own_is =
      update.discard_writes() ? "" : WhyTooFewCopies(state, live, own.id(), 1);
  if (!own_is.empty() && SourceOfMove(r, volume)) {
    return Busy(absl::StrCat(
        Called(volume), " has its latest writes on ", NameOfTable(r, own), ", which ", own_is,
        "; bring those back, or lose all writes since it moved there: ", "'detach volume ",
        NameOf(volume), " all force yes', then 'volume ", NameOf(volume),
        " cancelMove discardWrites yes'"));
  }
  if (place->id() == 0) return absl::OkStatus();  // A new table takes disks that are up.
  const std::string there = absl::StrCat("the destination of ", Called(volume), ", ",
                                         NameOfTable(r, *state.FindTable(place->id())), ", ");
  const std::string why =
      WhyTooFewCopies(state, live, place->id(), MinCopiesAt(r, update, volume, *place));
  if (!why.empty()) return Busy(absl::StrCat(there, why, "; see 'explain'"));
  // A return needs little space, and may be the way out of a full destination.
  const uint32_t disk =
      DiskOfTableAmong(state, place->id(),
                       IsReturn(r, volume, place->id()) ? DisksWhere(state, live, IsFull)
                                                        : DisksShortOfSpace(state, live));
  if (disk == 0 || update.discard_writes()) return absl::OkStatus();
  return InsufficientResources(
      absl::StrCat(there, "lacks space on disk ", disk, "; free space there, or add disks"));
}

}  // namespace storpool::metadata
