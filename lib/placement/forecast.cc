#include "lib/placement/forecast.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/numeric/int128.h"
#include "lib/placement/even.h"
#include "lib/placement/plan.h"

namespace storpool::placement {
namespace {

// Chunks are spread evenly over the chains, so the disk with the least space per chain decides.
// A lost disk that nothing replaces counts too: it must catch up when it returns.
uint64_t CapacityOfRows(const std::vector<Disk>& disks, const std::vector<Row>& rows) {
  std::map<DiskId, uint64_t> chains;
  for (const Row& row : rows) {
    for (const DiskId disk : row) ++chains[disk];
  }
  std::vector<absl::uint128> limits;
  for (const Disk& disk : disks) {
    if (!chains.contains(disk.id)) continue;
    limits.push_back(absl::uint128(disk.size_bytes) * rows.size() / chains[disk.id]);
  }
  return limits.empty() ? 0 : static_cast<uint64_t>(std::ranges::min(limits));
}

}  // namespace

absl::StatusOr<Forecast> ForecastTable(std::vector<Disk> disks, const Policy& policy,
                                       const std::set<NodeId>& lost_nodes) {
  std::ranges::sort(disks, {}, &Disk::id);  // metadata's order, which breaks ties
  const auto rows = FillEvenly(disks, policy, ChainsForTable(disks, policy, {}), {});
  if (!rows.ok()) return rows.status();

  std::set<DiskId> lost;
  for (Disk& disk : disks) {
    if (!lost_nodes.contains(disk.node)) continue;
    disk.stays = disk.takes = false;
    lost.insert(disk.id);
  }
  Forecast forecast;
  std::vector<Chain> chains;
  for (const Row& row : *rows) {
    Row& survivors = forecast.survivors.emplace_back(row);
    std::erase_if(survivors, [&lost](DiskId disk) { return lost.contains(disk); });
    chains.push_back({.wanted = row, .serving = survivors, .partial = {}, .barred = {}});
  }
  Plan plan = PlanTable(disks, policy, chains, {});
  forecast.rebuilt = std::move(plan.rows);
  forecast.obstacle = plan.missing;
  for (size_t i = 0; i < chains.size(); ++i) {
    if (!chains[i].serving.empty()) continue;
    forecast.rebuilt[i] = chains[i].wanted;
    forecast.obstacle = absl::DataLossError("some chains have all their copies on the lost nodes");
  }
  if (std::ranges::any_of(disks, &Disk::stays))
    forecast.capacity_bytes = CapacityOfRows(disks, forecast.rebuilt);
  return forecast;
}

}  // namespace storpool::placement
