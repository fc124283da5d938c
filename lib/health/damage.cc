#include "lib/health/damage.h"

#include <map>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "lib/health/disk_health.h"
#include "lib/metadata/leader/live/topology.h"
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

std::set<uint32_t> DisksWithCopy(const metadata::State& state, const LostBlock& block) {
  const Table& table = *state.FindTable(state.FindLine(block.lineage())->table());
  const ChunkIndex chunk(static_cast<uint32_t>(block.offset_bytes() / kChunkBytes));
  return DisksWithCopy(state, table.id() << 16 | placement::Locate(LineageId(block.lineage()),
                                                                   chunk, table.chains()));
}

// `unlisted`: the disks that have more lost blocks than they list.
void AddUnlisted(const metadata::Leader& leader, const std::set<uint32_t>& unlisted,
                 Damage& damage) {
  const metadata::State& state = leader.state();
  const metadata::Topology topology = TopologyOf(state, leader.live(), metadata::Copies::kPlanned);
  for (const auto& [id, table] : *topology.tables) {
    std::map<std::set<uint32_t>, std::vector<int8_t>> chains;  // by their other disks: 0 for each
    for (uint32_t i = 0; i < table.chains.size(); ++i) {
      std::set<uint32_t> others = DisksWithCopy(state, id << 16 | i);
      if (std::erase_if(others, [&](uint32_t disk) { return unlisted.contains(disk); }) == 0)
        continue;
      if (!others.empty()) chains.try_emplace(others, table.chains.size(), 1).first->second[i] = 0;
    }
    for (const auto& [others, marks] : chains) {
      for (const metadata::Topology::Use& use : topology.UsesOf(id)) {
        if (metadata::LeastOn(use, marks, 0) == 0) damage.emplace(use.volume, others);
      }
    }
  }
}

}  // namespace

Damage DamageOf(const metadata::Leader& leader) {
  const metadata::State& state = leader.state();
  std::map<std::tuple<const Volume*, uint64_t, uint64_t>, std::set<uint32_t>> blocks;
  std::set<uint32_t> unlisted;
  for (const auto& [id, record] : state.disks()) {
    const DiskRoom* room = leader.live().room(record.disk().id());
    if (room == nullptr) continue;
    if (room->scrub().more_lost()) unlisted.insert(record.disk().id());
    for (const LostBlock& block : room->scrub().lost()) {
      const Volume* volume = OwnerOf(block, state);
      if (volume == nullptr) continue;
      const auto [entry, is_new] =
          blocks.try_emplace({volume, block.lineage(), block.offset_bytes()});
      if (is_new) entry->second = DisksWithCopy(state, block);
      entry->second.erase(record.disk().id());
    }
  }
  Damage damage;
  for (const auto& [block, others] : blocks) {
    if (!others.empty()) damage.emplace(std::get<0>(block), others);
  }
  if (!unlisted.empty()) AddUnlisted(leader, unlisted, damage);
  return damage;
}

std::set<uint32_t> AbsentMirrorsOf(const LostBlock& block, const metadata::State& state) {
  if (OwnerOf(block, state) == nullptr) return {};
  std::set<uint32_t> disks = DisksWithCopy(state, block);
  std::erase_if(disks, [&](uint32_t id) { return state.FindDisk(id)->disk().state() == Disk::UP; });
  return disks;
}

absl::Status CheckIsNotLastGoodCopy(uint32_t disk, const metadata::Leader& leader) {
  const metadata::DiskRecord* record = leader.state().FindDisk(disk);
  if (record == nullptr || record->disk().state() == Disk::UP) return absl::OkStatus();
  // A disk that is not up cannot say whether its copy is good.
  const auto is_up = [&leader](uint32_t id) {
    return leader.state().FindDisk(id)->disk().state() == Disk::UP;
  };
  for (const auto& [volume, others] : DamageOf(leader)) {
    if (!others.contains(disk) || std::ranges::any_of(others, is_up)) continue;
    return metadata::Busy(absl::StrCat("disk ", disk,
                                       " may have the only good copy of a damaged block of ",
                                       metadata::Called(*volume), ": bring it back"));
  }
  return absl::OkStatus();
}

absl::Status CheckMayBeGivenUp(uint32_t disk, const metadata::Leader& leader) {
  const metadata::DiskRecord* record = leader.state().FindDisk(disk);
  if (record == nullptr || record->disk().state() == Disk::UP) return absl::OkStatus();
  for (const auto& [id, other] : leader.state().disks()) {
    if (other.disk().state() != Disk::UP || leader.live().room(other.disk().id()) != nullptr)
      continue;
    return metadata::BusyForNow(
        absl::StrCat("disk ", id, " has not reported to this metadata leader yet"));
  }
  if (!MayBeNeeded(disk, leader.state(), {})) return CheckIsNotLastGoodCopy(disk, leader);
  return metadata::Busy(absl::StrCat("disk ", disk,
                                     " may be needed, because it has a copy of chains whose "
                                     "current copies are all down: bring those back first"));
}

}  // namespace storpool::health
