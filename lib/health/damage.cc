#include "lib/health/damage.h"

#include <map>
#include <tuple>

#include "lib/health/disk_health.h"
#include "lib/placement/locate.h"

namespace storpool::health {

Damage DamageOf(const metadata::Leader& leader) {
  const metadata::State& state = leader.state();
  std::map<std::tuple<const Volume*, uint64_t, uint64_t>, std::set<uint32_t>> blocks;
  for (const auto& [id, record] : state.disks()) {
    const DiskRoom* room = leader.live().room(record.disk().id());
    if (room == nullptr) continue;
    for (const LostBlock& block : room->scrub().lost()) {
      const Volume* volume = OwnerOf(block, state);
      if (volume == nullptr) continue;
      const Table& table = *state.FindTable(state.FindLine(block.lineage())->table());
      const ChunkIndex chunk(static_cast<uint32_t>(block.offset_bytes() / kChunkBytes));
      const uint32_t index = placement::Locate(LineageId(block.lineage()), chunk, table.chains());
      const auto& disks = state.FindChain(table.id() << 16 | index)->desired();
      blocks
          .try_emplace({volume, block.lineage(), block.offset_bytes()}, disks.begin(), disks.end())
          .first->second.erase(record.disk().id());
    }
  }
  Damage damage;
  for (const auto& [block, others] : blocks) {
    if (!others.empty()) damage.emplace(std::get<0>(block), others);
  }
  return damage;
}

}  // namespace storpool::health
