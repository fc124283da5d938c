#include "lib/sim/disk_death.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::sim {

env::MemoryDisk SpareDrive(Cluster& cluster, const SimNode::DiskHere& replaces, StoreId store) {
  SimNode::DiskHere spare{replaces.id, env::MemoryDisk(replaces.disk.info())};
  spare.is_encrypted = replaces.is_encrypted;
  spare.disk.set_latency([](const env::DeviceIo&) { return Duration::Micros(200); });
  FormatDisk(cluster.site(), *cluster.world().MakeReactor(), spare, store);
  return std::move(spare.disk);
}

DiskDeath::DiskDeath(Cluster& cluster, Watch& watch, uint64_t seed)
    : cluster_(cluster),
      watch_(watch),
      random_(seed ^ 0x6d15cdea),
      node_(*cluster.nodes()[random_.Below(cluster.nodes().size())]),
      spare_(SpareDrive(cluster, node_.disks().front(), StoreId(random_.Next()))),
      earliest_(cluster.world().now() +
                Duration::Millis(static_cast<int64_t>(random_.Below(20000)))) {}

void DiskDeath::Look() {
  if (happened_ || node_.running() || cluster_.world().now() < earliest_) return;
  SimNode::DiskHere& disk = node_.disks().front();
  if (!cluster_.site().ledger.NeverServesAlone(disk.id)) return;
  cluster_.site().log.Add("nemesis", absl::StrCat("disk ", disk.id.value(), " dies"));
  disk.disk = std::move(spare_);
  watch_.Replaced(disk.id);
  // Its last reports may still lead to acknowledgements, which the new drive does not answer for.
  cluster_.site().ledger.DiscardedAll(disk.id);
  happened_ = true;
  ++cluster_.site().work[Feature::kDiskDeath];
}

}  // namespace storpool::sim
