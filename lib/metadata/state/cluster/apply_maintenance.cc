// Settings of the cluster, and nodes in maintenance.

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/check.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"

namespace storpool::metadata {
namespace {

constexpr uint64_t kPatienceSecondsMax = uint64_t{365} * 24 * 3600;
constexpr size_t kMaintenanceTextBytesMax = 200;
// With less a resync could not keep up with a step a second of a hard disk.
constexpr uint64_t kBackgroundLimitMin = 1u << 20;
constexpr uint32_t kDefragmentationPercentMax = 1000;

// False: it was not in maintenance.
bool EraseMaintenance(ClusterRecord& cluster, uint32_t node) {
  const auto found = std::ranges::find(cluster.maintenance(), node, &Maintenance::node);
  if (found == cluster.maintenance().end()) return false;
  cluster.mutable_maintenance()->erase(found);
  return true;
}

}  // namespace

absl::Status Apply(Records& r, const ClusterSettings& c, Outcome& out) {
  if (c.rebuild_delay_seconds() > kPatienceSecondsMax) {
    return InvalidParam("the rebuild delay must be at most a year");
  }
  if (c.rebuild_deadline_seconds() > kPatienceSecondsMax) {
    return InvalidParam("the rebuild deadline must be at most a year");
  }
  if (c.trash_retention_seconds() > kPatienceSecondsMax) {
    return InvalidParam("the trash retention must be at most a year");
  }
  const uint64_t limit = c.background_limit_bytes_per_second();
  if (limit != 0 && limit < kBackgroundLimitMin) {
    return InvalidParam("the background limit must be at least 1 MiB per second, or unlimited");
  }
  if (c.defragmentation_budget_percent() > kDefragmentationPercentMax) {
    return InvalidParam(absl::StrCat("the defragmentation budget must be at most ",
                                     kDefragmentationPercentMax, " percent of a disk per day"));
  }
  ClusterRecord cluster = r.cluster;
  cluster.mutable_settings()->MergeFrom(c);
  if (cluster.settings().SerializeAsString() == r.cluster.settings().SerializeAsString()) {
    return absl::OkStatus();
  }
  PutCluster(r, cluster);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

// Judged here, in the order of the log: of two that ask at once, the second sees the first.
absl::Status Apply(Records& r, const SetMaintenance& c, Outcome& out) {
  const Maintenance& wanted = c.maintenance();
  SP_RETURN_IF_ERROR(CheckNodeIsKnown(r, wanted.node()));
  if (wanted.duration_seconds() == 0 || wanted.duration_seconds() > kPatienceSecondsMax) {
    return InvalidParam("the maintenance duration must be between a second and a year");
  }
  const auto is_control = [](unsigned char letter) { return letter < ' ' || letter == 0x7f; };
  if (wanted.description().size() > kMaintenanceTextBytesMax ||
      std::ranges::any_of(wanted.description(), is_control)) {
    return InvalidParam(absl::StrCat("the description must be one line of at most ",
                                     kMaintenanceTextBytesMax, " bytes"));
  }
  const StopCheck check = CheckNodeStop(r, wanted.node(), c.margins());
  if (!check.obstacles.empty()) {
    const std::string text = absl::StrCat(
        "node ", wanted.node(), " may not be stopped now: ", absl::StrJoin(check.obstacles, "; "));
    return check.passes_by_itself ? BusyForNow(text) : Busy(text);
  }
  ClusterRecord cluster = r.cluster;
  EraseMaintenance(cluster, wanted.node());
  *cluster.add_maintenance() = wanted;
  PutCluster(r, cluster);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const MaintenanceCompleteRequest& c, Outcome& out) {
  ClusterRecord cluster = r.cluster;
  if (!EraseMaintenance(cluster, c.node())) return CheckNodeIsKnown(r, c.node());
  PutCluster(r, cluster);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
