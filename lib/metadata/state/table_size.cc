#include "lib/metadata/state/table_size.h"

#include <optional>

#include "lib/base/limits.h"
#include "lib/metadata/state/automatic_policy.h"
#include "lib/metadata/state/chain_tables.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/command_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/placing.h"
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
    case Command::kSealSnapshots:
      return PlaceOf(r, command.seal_snapshots());
    default:
      return std::nullopt;
  }
}

}  // namespace

uint32_t TableChainsFor(const Records& r, const Command& command) {
  if (ClusterLevel(r) < kManyDrivesLevel) return 0;
  if (command.has_advance_policy()) return ChainsOfDefaultTable(r, command.advance_policy());
  const std::optional<Table> place = PlaceOfCommand(r, command);
  if (!place || place->id() != 0 || FindTableFor(r, *place) != 0) return 0;
  const absl::StatusOr<placement::Policy> policy = PolicyOf(r, *place);
  if (!policy.ok() || policy->replication < 1 || policy->replication > kReplicationMax) return 0;
  return placement::ChainsForTable(PlaceableDisks(r), *policy, PlacedLoad(r));
}

}  // namespace storpool::metadata
