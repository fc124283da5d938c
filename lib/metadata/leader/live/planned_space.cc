#include "lib/metadata/leader/live/planned_space.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/chains/recovery.h"

namespace storpool::metadata {
namespace {

struct PlannedChains {
  uint64_t count = 0;
  std::vector<uint32_t> behind;  // those of which the disk's own report may be outdated
};

bool ServesChain(const ChainRecord& chain, uint32_t disk) {
  return std::ranges::any_of(LastOpened(chain).members(), [disk](const ChainMember& member) {
    return member.disk() == disk && member.role() == CHAIN_ROLE_SERVING;
  });
}

std::map<uint32_t, PlannedChains> PlannedChainsByDisk(const State& state, const LiveView& live) {
  std::map<uint32_t, PlannedChains> planned;
  for (const auto& [id, chain] : state.chains()) {
    for (const uint32_t disk : chain.desired()) {
      const DiskRecord* record = state.FindDisk(disk);
      if (record == nullptr) continue;
      PlannedChains& own = planned[disk];
      ++own.count;
      const bool reports = record->disk().state() == Disk::UP && live.room(disk) != nullptr;
      if (!reports || !ServesChain(chain, disk)) own.behind.push_back(static_cast<uint32_t>(id));
    }
  }
  return planned;
}

class RoomPlanner {
 public:
  RoomPlanner(const State& state, const LiveView& live, Unheard unheard)
      : state_(state), live_(live), unheard_(unheard), planned_(PlannedChainsByDisk(state, live)) {
    for (const auto& [disk, chains] : planned_) {
      if (const DiskRoom* room = live.room(disk))
        reserved_per_chain_ = std::max(reserved_per_chain_, ReservedBytes(*room) / chains.count);
    }
  }

  std::optional<DiskRoom> RoomOf(const Disk& disk) {
    const PlannedChains& chains = planned_[disk.id()];
    if (chains.count == 0 && disk.state() != Disk::UP) return std::nullopt;
    const DiskRoom* last = live_.room(disk.id());
    const std::optional<uint64_t> stored = StoredBytes(disk, chains, last);
    if (!stored) return std::nullopt;
    const uint64_t usable = last != nullptr ? last->usable_bytes() : disk.size_bytes();
    const uint64_t reserved =
        last != nullptr ? ReservedBytes(*last) : reserved_per_chain_ * chains.count;
    DiskRoom room;
    room.set_usable_bytes(usable);
    room.set_stored_bytes(*stored);
    room.set_free_bytes(usable - std::min(usable, *stored + reserved));
    return room;
  }

 private:
  static uint64_t ReservedBytes(const DiskRoom& room) {
    return room.usable_bytes() -
           std::min(room.usable_bytes(), room.stored_bytes() + room.free_bytes());
  }

  std::optional<uint64_t> StoredBytes(const Disk& disk, const PlannedChains& chains,
                                      const DiskRoom* last) {
    const uint64_t reported = last != nullptr ? last->stored_bytes() : 0;
    uint64_t held = 0, wanted = 0;
    for (const uint32_t chain : chains.behind) {
      const std::optional<uint64_t> bytes = SizeOf(chain);
      if (!bytes && last != nullptr) continue;
      if (!bytes && unheard_ == Unheard::kUnknown) return std::nullopt;
      wanted += bytes ? *bytes : SizeIfAllWritten(chain >> 16);
      held += last != nullptr && last->has_stored() ? BytesOfChain(last->stored(), chain)
                                                    : reported / chains.count;
    }
    // A disk that is down will also drop what was deleted meanwhile. One that is up tells when.
    if (disk.state() == Disk::UP) wanted = std::max(wanted, held);
    return reported - std::min(reported, held) + wanted;
  }

  // Of one chain of the table.
  uint64_t SizeIfAllWritten(uint32_t table) {
    if (provisioned_.empty()) {
      for (const auto& [id, volume] : state_.volumes()) {
        if (const Line* line = state_.FindLine(volume.lineage()))
          provisioned_[line->table()] += volume.size_bytes();
      }
    }
    return provisioned_[table] / state_.FindTable(table)->chains();
  }

  // A chain of which no mirror was heard counts like the largest of its table.
  std::optional<uint64_t> SizeOf(uint32_t chain) {
    const uint32_t table = chain >> 16;
    if (const std::optional<uint64_t> bytes = ReportedSizeOf(chain)) return bytes;
    if (!state_.records().lines_on.contains(table)) return 0;
    const auto [largest, is_new] = largest_.try_emplace(table);
    if (is_new) {
      for (const uint32_t other : state_.ChainsOfTable(table))
        largest->second = std::max(largest->second, ReportedSizeOf(other));
    }
    return largest->second;
  }

  std::optional<uint64_t> ReportedSizeOf(uint32_t chain) {
    const ChainRecord& record = *state_.FindChain(chain);
    const auto& members = LastOpened(record).members();
    if (members.empty()) return 0;
    const bool is_reported = std::ranges::any_of(members, [this](const ChainMember& member) {
      return member.role() == CHAIN_ROLE_SERVING && live_.room(member.disk()) != nullptr;
    });
    if (!is_reported) return std::nullopt;
    if (!sizes_) sizes_.emplace(state_, live_);
    return sizes_->Of(record);
  }

  const State& state_;
  const LiveView& live_;
  const Unheard unheard_;
  std::map<uint32_t, PlannedChains> planned_;            // by disk
  uint64_t reserved_per_chain_ = 0;                      // the most that any disk reports
  std::optional<ChainSizes> sizes_;                      // not needed while all copies are current
  std::map<uint32_t, std::optional<uint64_t>> largest_;  // by table
  std::map<uint32_t, uint64_t> provisioned_;             // likewise
};

}  // namespace

PlannedRooms RoomsAsPlanned(const State& state, const LiveView& live, Unheard unheard) {
  RoomPlanner planner(state, live, unheard);
  PlannedRooms rooms;
  for (const auto& [id, record] : state.disks()) {
    if (std::optional<DiskRoom> room = planner.RoomOf(record.disk()))
      rooms.emplace(record.disk().id(), *std::move(room));
  }
  return rooms;
}

}  // namespace storpool::metadata
