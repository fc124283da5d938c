#include "lib/health/damage.h"

#include <map>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "lib/health/disk_health.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/placement/locate.h"

namespace storpool::health {
namespace {

// A new mirror cannot have got a block that is damaged at its source. One that it replaces has the
// block until it has dropped the chain.
std::set<uint32_t> DisksWithCopy(const metadata::State& state, uint32_t chain) {
  const metadata::ChainRecord& record = *state.FindChain(chain);
  std::set<uint32_t> disks(record.desired().begin(), record.desired().end());
  for (const ChainMember& member : record.config().named().members()) disks.insert(member.disk());
  for (const uint32_t disk : record.arriving()) disks.erase(disk);
  for (const auto& [key, former] : state.formers()) {
    if (former.chain() == chain) disks.insert(former.disk());
  }
  std::erase_if(disks, [&state](uint32_t disk) { return state.FindDisk(disk) == nullptr; });
  return disks;
}

}  // namespace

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
      const auto [entry, is_new] =
          blocks.try_emplace({volume, block.lineage(), block.offset_bytes()});
      if (is_new) entry->second = DisksWithCopy(state, table.id() << 16 | index);
      entry->second.erase(record.disk().id());
    }
  }
  Damage damage;
  for (const auto& [block, others] : blocks) {
    if (!others.empty()) damage.emplace(std::get<0>(block), others);
  }
  return damage;
}

absl::Status CheckIsNotLastGoodCopy(uint32_t disk, const metadata::Leader& leader) {
  const metadata::DiskRecord* record = leader.state().FindDisk(disk);
  if (record == nullptr || record->disk().state() == Disk::UP) return absl::OkStatus();
  for (const auto& [volume, others] : DamageOf(leader)) {
    if (others != std::set{disk}) continue;
    return metadata::Busy(absl::StrCat("disk ", disk,
                                       " may have the only good copy of a damaged block of ",
                                       metadata::Called(*volume), ": bring it back"));
  }
  return absl::OkStatus();
}

}  // namespace storpool::health
