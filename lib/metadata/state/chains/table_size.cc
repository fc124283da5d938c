#include "lib/metadata/state/chains/table_size.h"

#include <algorithm>
#include <bit>
#include <map>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/chains/chain_tables.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/cluster/automatic_policy.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/command_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/placement/even.h"

namespace storpool::metadata {
namespace {

std::optional<Table> PlaceOfCommand(const Records& r, const Command& command) {
  switch (command.what_case()) {
    case Command::kCreateTemplate:
      return PlaceOf(r, command.create_template());
    case Command::kUpdateTemplate:
      return PlaceOf(r, command.update_template());
    case Command::kCreateVolume:
      return PlaceOf(r, command.create_volume());
    case Command::kUpdateVolume:
      return PlaceOf(r, command.update_volume());
    case Command::kAdvanceMove:
      return PlaceOf(r, command.advance_move());
    case Command::kSealSnapshots:
      return PlaceOf(r, command.seal_snapshots());
    default:
      return std::nullopt;
  }
}

// Limits on a requested number. Every open chain reserves credit on its disks, even if it is empty.
constexpr uint64_t kRequestedMirrorsPerDiskMax = 4096;
constexpr uint64_t kRequestedBytesPerMirrorMin = 4 * kCreditFirstBytes;

// A group without disks sets no limit here: placing the table reports it.
uint32_t MostChains(const Records& r, const Table& place,
                    uint64_t bytes_per_mirror = kRequestedBytesPerMirrorMin) {
  const std::vector<placement::Disk> disks = PlaceableDisks(r);
  uint64_t most = kChainsPerTableMax;
  for (const auto& [name, copies] : CopiesByGroupOf(place)) {
    const PlacementGroup* group = FindGroup(r, name);
    if (group == nullptr) continue;
    uint64_t mirrors = 0;
    for (const placement::Disk& disk : disks) {
      if (!std::ranges::binary_search(group->disks(), disk.id.value())) continue;
      mirrors += std::min(kRequestedMirrorsPerDiskMax, disk.size_bytes / bytes_per_mirror);
    }
    if (mirrors != 0) most = std::min(most, mirrors / copies);
  }
  return std::max(kChainsPerTableFirst, static_cast<uint32_t>(std::bit_floor(most)));
}

// What a template keeps when an update gives it a new table.
uint32_t InheritedChains(const Records& r, const Command& command, const Table& place) {
  if (!command.has_update_template() || ClusterLevel(r) < model::kSplitsLevel) return 0;
  const Table& before = *r.tables.Find(r.templates.Find(place.template_id())->table());
  return std::min(before.chains(), MostChains(r, place));
}

uint32_t ChainsForItsGroups(const Records& r, const Table& table) {
  const absl::StatusOr<placement::Policy> policy = PolicyOf(r, table);
  if (!policy.ok() || r.cluster.relocator_off()) return 0;
  std::map<DiskId, placement::Load> elsewhere = PlacedLoad(r);
  for (const uint32_t chain : ChainsOfTable(r, table.id())) {
    for (const uint32_t disk : r.chains.Find(chain)->desired()) --elsewhere[DiskId(disk)].chains;
  }
  return std::min(placement::ChainsForTable(PlaceableDisks(r), *policy, elsewhere),
                  MostChains(r, table, kBytesPerMirrorMin));
}

// Children begin on their parents' disks, and all open at once.
uint64_t LargestSplitFactor(const Records& r, const Table& table) {
  constexpr uint64_t kAutomaticMirrorsPerDiskMax = 1024;
  const uint64_t most =
      table.requested_chains() != 0 ? kRequestedMirrorsPerDiskMax : kAutomaticMirrorsPerDiskMax;
  std::map<uint32_t, uint64_t> mirrors;
  for (const uint32_t chain : ChainsOfTable(r, table.id())) {
    for (const ChainMember& m : r.chains.Find(chain)->config().named().members()) {
      ++mirrors[m.disk()];
    }
  }
  uint64_t factor = kChainsPerTableMax;
  for (const auto& [id, count] : mirrors) {
    const DiskRecord* disk = r.disks.Find(id);
    if (disk == nullptr) continue;
    const uint64_t fit = disk->disk().size_bytes() / kRequestedBytesPerMirrorMin;
    factor = std::min(factor, std::min(most, fit) / count);
  }
  return std::bit_floor(std::max<uint64_t>(factor, 1));
}

}  // namespace

uint32_t NextChainCount(const Records& r, const Table& table) {
  if (ClusterLevel(r) < model::kSplitsLevel) return table.chains();
  const uint32_t wanted =
      table.requested_chains() != 0 ? table.requested_chains() : ChainsForItsGroups(r, table);
  if (wanted <= table.chains()) return table.chains();
  return std::min<uint64_t>(wanted, table.chains() * LargestSplitFactor(r, table));
}

uint32_t TableChainsFor(const Records& r, const Command& command) {
  if (ClusterLevel(r) < kManyDrivesLevel) return 0;
  if (command.has_advance_policy()) return ChainsOfDefaultTable(r, command.advance_policy());
  const std::optional<Table> place = PlaceOfCommand(r, command);
  if (!place || place->id() != 0 || FindTableFor(r, *place) != 0) return 0;
  const absl::StatusOr<placement::Policy> policy = PolicyOf(r, *place);
  if (!policy.ok() || policy->replication < 1 || policy->replication > kReplicationMax) return 0;
  return std::max(placement::ChainsForTable(PlaceableDisks(r), *policy, PlacedLoad(r)),
                  InheritedChains(r, command, *place));
}

absl::Status CheckChainCount(const Records& r, const Table& place, uint32_t chains) {
  if (!std::has_single_bit(chains) || chains < kChainsPerTableFirst ||
      chains > kChainsPerTableMax) {
    return InvalidParam(absl::StrCat("chains must be a power of two from ", kChainsPerTableFirst,
                                     " to ", kChainsPerTableMax, ", not ", chains));
  }
  const uint32_t most = MostChains(r, place);
  if (chains <= most) return absl::OkStatus();
  return InsufficientResources(absl::StrCat(
      "its disks can hold at most ", most, " chains, not ", chains, ": a disk takes one per ",
      kRequestedBytesPerMirrorMin >> 20, " MiB of its size, and at most ",
      kRequestedMirrorsPerDiskMax, "; request fewer chains, or add disks first"));
}

}  // namespace storpool::metadata
