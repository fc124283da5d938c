#include "lib/health/chain_health.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/chains/recovery.h"

namespace storpool::health {
namespace {

bool DiskIsUp(uint32_t disk, const metadata::State& state) {
  const metadata::DiskRecord* record = state.FindDisk(disk);
  return record != nullptr && record->disk().state() == Disk::UP;
}

// A member cannot finish a resync across a bad link.
bool CanSync(uint32_t disk, const ChainConfig& config, const metadata::State& state,
             const metadata::LiveView& live) {
  if (!DiskIsUp(disk, state)) return false;
  const uint32_t node = state.FindDisk(disk)->disk().node();
  return std::ranges::none_of(config.members(), [&](const ChainMember& member) {
    const metadata::DiskRecord* mirror = state.FindDisk(member.disk());
    return member.role() == CHAIN_ROLE_SERVING && mirror != nullptr &&
           live.bad_links().AreApart(node, mirror->disk().node());
  });
}

Disk::SoftEject SoftEjectOf(uint32_t disk, const metadata::State& state) {
  const metadata::DiskRecord* record = state.FindDisk(disk);
  return record == nullptr ? Disk::SOFT_EJECT_OFF : record->disk().soft_eject();
}

void FindWhyDown(const metadata::ChainRecord& record, const metadata::State& state,
                 const metadata::LiveView& live, ChainHealth& health) {
  const auto& members = metadata::LastOpened(record).members();
  if (members.empty()) {  // never opened: any of its disks may begin
    const auto& desired = record.desired();
    health.down = std::ranges::none_of(desired, [&](uint32_t id) { return DiskIsUp(id, state); });
    if (health.down) health.waited_for.insert(desired.begin(), desired.end());
    return;
  }
  health.down = metadata::IsDown(state, live, record);
  if (!health.down) return;
  for (const ChainMember& member : members) {
    if (member.role() != CHAIN_ROLE_SERVING) continue;
    const bool lost =
        metadata::StateOfMirror(state, &live, record, member) == metadata::MirrorState::kLostWrites;
    (lost ? health.lost_writes : health.waited_for).insert(member.disk());
  }
}

}  // namespace

bool ShouldMove(const metadata::ChainRecord& record, const metadata::State& state) {
  return metadata::IsToMove(record) ||
         std::ranges::any_of(record.config().named().members(), [&](const ChainMember& m) {
           return SoftEjectOf(m.disk(), state) != Disk::SOFT_EJECT_OFF;
         });
}

std::string WhyMovesWait(const metadata::State& state, const metadata::LiveView& live) {
  if (!live.relocation_blocked().empty()) return live.relocation_blocked();
  std::set<uint32_t> paused;
  for (const auto& [raw, record] : state.chains()) {
    if (metadata::IsToMove(record)) return "";
    for (const ChainMember& m : record.config().named().members()) {
      const Disk::SoftEject soft_eject = SoftEjectOf(m.disk(), state);
      if (soft_eject == Disk::SOFT_EJECT_ON) return "";  // its moves are about to be planned
      if (soft_eject == Disk::SOFT_EJECT_PAUSED) paused.insert(m.disk());
    }
  }
  if (paused.empty()) return "";
  return absl::StrCat("softEject is paused on disks that have chains: ",
                      absl::StrJoin(paused, ", "));
}

ChainHealth HealthOf(uint32_t chain, const metadata::ChainRecord& record, uint32_t replication,
                     const metadata::State& state, const metadata::LiveView& live) {
  ChainHealth health;
  const ChainConfig& named = record.config().named();
  health.open = named.opened();
  uint32_t serving = 0;
  std::set<uint32_t> served_by;
  for (const ChainMember& member : named.members()) {
    if (member.role() == CHAIN_ROLE_SERVING) {
      ++serving;
      served_by.insert(member.disk());
      // A mirror that has restarted serves again only under the next name.
      const metadata::DiskRecord* disk = state.FindDisk(member.disk());
      if (disk != nullptr && !metadata::IsSameLife(record, disk->disk())) health.open = false;
    } else if (member.role() == CHAIN_ROLE_SYNCING && CanSync(member.disk(), named, state, live)) {
      // One that comes new to a chain that lacks nobody is no matter of health.
      const auto& arriving = record.arriving();
      if (std::find(arriving.begin(), arriving.end(), member.disk()) == arriving.end()) {
        health.syncing = true;
      }
      const ResyncLeft* left = live.resync(chain, member.disk());
      if (left != nullptr) health.syncing_bytes += left->left_bytes();
    }
  }
  health.moving = ShouldMove(record, state);
  health.degraded = serving < replication;
  health.copies = serving;
  for (const uint32_t disk : record.desired()) {
    if (health.degraded && !served_by.contains(disk)) health.missing_disks.insert(disk);
  }
  FindWhyDown(record, state, live, health);
  return health;
}

std::string_view TableHealth::Word() const {
  if (down > 0) return "down";
  if (open < chains || unheard > 0) return "up soon";
  if (syncing > 0) return "syncing";
  if (degraded > 0) return "degraded";
  return "up";
}

TableHealth HealthOfTable(const Table& table, const metadata::State& state,
                          const metadata::LiveView& live, const std::set<uint32_t>& except) {
  TableHealth sum;
  for (const uint32_t chain : state.ChainsOfTable(table.id())) {
    if (except.contains(chain)) continue;
    const ChainHealth one =
        HealthOf(chain, *state.FindChain(chain), table.replication(), state, live);
    ++sum.chains;
    sum.open += one.open;
    sum.degraded += one.degraded;
    sum.syncing += one.syncing;
    sum.down += one.down;
    sum.moving += one.moving;
    sum.syncing_bytes += one.syncing_bytes;
    if (one.degraded && !one.down) {
      ++(one.copies > 1 ? sum.lack_one : sum.last_copies);
    }
    sum.missing_disks.insert(one.missing_disks.begin(), one.missing_disks.end());
    if (one.down && one.waited_for.empty()) {
      ++sum.down_by_lost_writes;
      sum.lost_writes.insert(one.lost_writes.begin(), one.lost_writes.end());
    }
    sum.waited_for.insert(one.waited_for.begin(), one.waited_for.end());
    for (const uint32_t disk : state.FindChain(chain)->desired()) {
      if (!DiskIsUp(disk, state)) sum.absent_disks.insert(disk);
    }
    for (const ChainMember& m : state.FindChain(chain)->config().named().members()) {
      const bool leaves = SoftEjectOf(m.disk(), state) == Disk::SOFT_EJECT_ON;
      if (leaves) sum.ejecting_disks.insert(m.disk());
    }
  }
  return sum;
}

std::string WhatIsDown(std::string_view which, const TableHealth& health) {
  if (health.down == 0) return "";
  const bool waits = !health.waited_for.empty();
  return absl::StrCat(waits ? health.down - health.down_by_lost_writes : health.down, " chains ",
                      std::string(which),
                      " are down: ", waits ? "they wait for disks " : "writes were lost on disks ",
                      absl::StrJoin(waits ? health.waited_for : health.lost_writes, ", "));
}

}  // namespace storpool::health
