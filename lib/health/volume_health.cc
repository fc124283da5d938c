#include "lib/health/volume_health.h"

#include <tuple>

#include "lib/metadata/state/lines.h"

namespace storpool::health {
namespace {

// In the order of TableHealth::Word.
auto Severity(const TableHealth& h) {
  return std::tuple(h.down > 0, h.open<h.chains, h.syncing> 0, h.last_copies > 0, h.degraded > 0);
}

void AddTable(const TableHealth& one, TableHealth& all) {
  using H = TableHealth;
  for (const auto count : {&H::chains, &H::open, &H::degraded, &H::syncing, &H::down, &H::moving,
                           &H::down_by_lost_writes, &H::lack_one, &H::last_copies}) {
    all.*count += one.*count;
  }
  all.syncing_bytes += one.syncing_bytes;
  for (const auto disks :
       {&H::missing_disks, &H::waited_for, &H::absent_disks, &H::ejecting_disks, &H::lost_writes}) {
    (all.*disks).insert((one.*disks).begin(), (one.*disks).end());
  }
}

}  // namespace

VolumeHealth VolumeHealths::Of(const Volume& volume) {
  VolumeHealth health;
  for (const uint32_t table : metadata::TablesRead(state_.records(), volume.lineage())) {
    const auto [one, is_new] = tables_.try_emplace(table);
    if (is_new) one->second = HealthOfTable(*state_.FindTable(table), state_, live_);
    AddTable(one->second, health.all);
    if (health.worst_table != 0 && Severity(one->second) <= Severity(health.worst)) continue;
    health.worst = one->second;
    health.worst_table = table;
  }
  return health;
}

}  // namespace storpool::health
