#include "lib/health/volume_health.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "lib/base/limits.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/volumes/lines.h"

namespace storpool::health {
namespace {

// In the order of TableHealth::Word.
auto Severity(const TableHealth& h) {
  const bool is_up_soon = h.open < h.chains || h.unheard > 0;
  return std::tuple(h.down > 0, is_up_soon, h.syncing > 0, h.last_copies > 0, h.degraded > 0);
}

void AddTable(const TableHealth& one, TableHealth& all) {
  using H = TableHealth;
  for (const auto count : {&H::chains, &H::open, &H::degraded, &H::syncing, &H::down, &H::moving,
                           &H::down_by_lost_writes, &H::lack_one, &H::last_copies, &H::unheard}) {
    all.*count += one.*count;
  }
  all.syncing_bytes += one.syncing_bytes;
  for (const auto disks :
       {&H::missing_disks, &H::waited_for, &H::absent_disks, &H::ejecting_disks, &H::lost_writes}) {
    (all.*disks).insert((one.*disks).begin(), (one.*disks).end());
  }
}

}  // namespace

// Ejection waits after a change of leader, and when many nodes fall silent together.
uint32_t VolumeHealths::UnheardChains(uint32_t table) const {
  std::set<uint32_t> heard;
  for (const auto& [id, node] : state_.nodes()) {
    const metadata::PeerFacts facts = live_.node(node.id());
    if (facts.up && now_ - facts.last_heard < Duration::Millis(kEjectionMs))
      heard.insert(node.id());
  }
  uint32_t count = 0;
  for (const uint32_t chain : state_.ChainsOfTable(table)) {
    const metadata::ChainRecord& record = *state_.FindChain(chain);
    count += std::ranges::none_of(record.config().named().members(), [&](const ChainMember& m) {
      return m.role() == CHAIN_ROLE_SERVING &&
             metadata::StateOfMirror(state_, &live_, record, m) == metadata::MirrorState::kIntact &&
             heard.contains(state_.FindDisk(m.disk())->disk().node());
    });
  }
  return count;
}

const VolumeHealths::OfTable& VolumeHealths::Examine(uint32_t id, uint32_t min_copies) {
  const auto [entry, is_new] = tables_.try_emplace({id, min_copies});
  OfTable& found = entry->second;
  if (!is_new) return found;
  const Table& table = *state_.FindTable(id);
  found.all = HealthOfTable(table, state_, live_);
  if (found.all.down + found.all.degraded > 0) {
    for (const uint32_t chain : state_.ChainsOfTable(id)) {
      const ChainHealth one =
          HealthOf(chain, *state_.FindChain(chain), table.replication(), state_, live_);
      if (one.down || (one.copies > 0 && one.copies < min_copies)) found.blocking.insert(chain);
    }
  }
  found.all.unheard = UnheardChains(id);
  if (found.blocking.empty()) return found;
  found.others = HealthOfTable(table, state_, live_, found.blocking);
  found.others.unheard = found.all.unheard - std::min(found.all.unheard, found.all.down);
  return found;
}

VolumeHealth VolumeHealths::Of(const Volume& volume) {
  VolumeHealth health;
  const Line* line = state_.FindLine(volume.lineage());
  for (const uint32_t table : metadata::TablesRead(state_.records(), volume)) {
    const bool writes = !volume.snapshot() && line != nullptr && line->table() == table;
    const OfTable& found = Examine(table, writes ? metadata::MinCopiesOf(state_, volume) : 0);
    const bool is_blocked = !found.blocking.empty() &&
                            !metadata::SharesOn(state_.records(), volume, found.blocking).empty();
    const TableHealth& one = found.blocking.empty() || is_blocked ? found.all : found.others;
    health.writes_wait = health.writes_wait || (is_blocked && found.blocking.size() > one.down);
    AddTable(one, health.all);
    if (health.worst_table != 0 && Severity(one) <= Severity(health.worst)) continue;
    health.worst = one;
    health.worst_table = table;
  }
  return health;
}

}  // namespace storpool::health
