#include "lib/metadata/state/volumes/snapshots.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/new_volume.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// No session may write the line's newest layer, and no request of a former one can turn up: the
// chains where a fence was bound to a name only have opened since (S2).
bool IsQuiet(const Records& r, const Volume& volume) {
  return WritersBelow(r, volume.id(), std::numeric_limits<uint32_t>::max()).empty() &&
         AllOpen(r, r.lines.Find(volume.lineage())->table());
}

}  // namespace

Volume NewSnapshot(const Records& r, const Volume& volume, uint64_t id, const std::string& name,
                   int64_t now_seconds) {
  Volume snapshot;
  snapshot.set_id(id);
  snapshot.set_global_id(GlobalIdOf(r.cluster, id));
  snapshot.set_name(name);
  if (name.empty()) {
    snapshot.set_auto_name(true);
    const std::string own = absl::StrCat(volume.name(), "@", id);
    if (own.size() <= kNameBytesMax) snapshot.set_name(own);
  }
  snapshot.set_size_bytes(volume.size_bytes());
  snapshot.set_template_id(volume.template_id());
  snapshot.set_lineage(volume.lineage());
  snapshot.set_layer(NewestLayer(r, volume.lineage()));
  snapshot.set_created_seconds(now_seconds);
  snapshot.set_next_generation(1);
  snapshot.set_snapshot(true);
  if (volume.has_limits()) *snapshot.mutable_limits() = volume.limits();
  snapshot.set_on_volume(volume.id());
  snapshot.set_project(volume.project());
  return snapshot;
}

absl::StatusOr<OperationRecord> PlanSnapshots(const Records& r, const CreateSnapshots& c) {
  const SnapshotCreateRequest& create = c.create();
  if (create.volumes().empty()) return InvalidParam("a snapshot needs at least one volume");
  if (create.volumes_size() > static_cast<int>(kVolumesPerGroupMax)) {
    return InvalidParam(absl::StrCat("a group of more than ", kVolumesPerGroupMax,
                                     " volumes cannot be snapshotted together"));
  }
  SP_RETURN_IF_ERROR(CheckTags(create.tags(), ClusterLevel(r)));
  OperationRecord plan;
  plan.set_id(r.cluster.last_operation() + 1);
  uint64_t id = r.cluster.next_volume();
  std::set<uint64_t> volumes;
  std::set<std::string> names;
  for (const SnapshotCreateRequest::One& wanted : create.volumes()) {
    const absl::StatusOr<Volume> volume = FindVolume(r, wanted.volume(), false);
    if (!volume.ok()) return volume.status();
    if (!volumes.insert(volume->id()).second) {
      return InvalidParam(absl::StrCat("volume ", NameOf(*volume), " is in the group twice"));
    }
    SP_RETURN_IF_ERROR(CheckRoomForLayer(r, *volume));
    if (ClusterLevel(r) < model::kContainersLevel) SP_RETURN_IF_ERROR(CheckOneWriter(r, *volume));
    OperationRecord::One& one = *plan.add_snapshots();
    one.set_volume(volume->id());
    Volume& snapshot = *one.mutable_snapshot() =
        NewSnapshot(r, *volume, id++, wanted.name(), c.now_seconds());
    // The volume may have changed its owner since the schedule selected it.
    const bool is_outdated = IsOfSchedule(create.tags()) && wanted.project() != volume->project();
    SP_ASSIGN_OR_RETURN(*snapshot.mutable_project(),
                        OwnerOfNew(r, snapshot.name(), is_outdated ? "" : wanted.project()));
    SP_RETURN_IF_ERROR(CheckVolumeName(r, snapshot.name(), true));
    if (!snapshot.name().empty() && !names.insert(snapshot.name()).second) {
      return InvalidParam(absl::StrCat("two snapshots cannot both be ", snapshot.name()));
    }
    SP_RETURN_IF_ERROR(CheckTags(wanted.tags(), ClusterLevel(r)));
    MergeTags(create.tags(), snapshot);
    MergeTags(wanted.tags(), snapshot);
    SP_RETURN_IF_ERROR(CheckTagCount(snapshot));
    snapshot.set_bound(create.bind());
    snapshot.set_delete_at_seconds(create.delete_at_seconds());
    snapshot.set_lifetime_end_seconds(c.lifetime_end_seconds());
  }
  return plan;
}

absl::StatusOr<NewVolume> PlanClone(const Records& r, const OperationRecord& record) {
  return PlanVolume(r, record.clone(), &record.snapshots(0).snapshot());
}

absl::Status StartSnapshots(Records& r, OperationRecord plan, Outcome& out) {
  const bool quiet = std::ranges::all_of(
      plan.snapshots(), [&](const auto& one) { return IsQuiet(r, *r.volumes.Find(one.volume())); });
  std::optional<NewVolume> clone;
  if (plan.has_clone()) {
    absl::StatusOr<NewVolume> planned = PlanClone(r, plan);
    if (!planned.ok()) return planned.status();
    clone = *std::move(planned);
  }
  std::vector<Volume> added;
  for (const auto& one : plan.snapshots()) added.push_back(one.snapshot());
  if (clone) added.push_back(clone->volume);
  SP_RETURN_IF_ERROR(CheckQuotas(r, added));
  if (clone && quiet) SP_RETURN_IF_ERROR(ChooseTable(r, *clone, out));  // Else the sealing does.
  ClusterRecord cluster = r.cluster;
  for (OperationRecord::One& one : *plan.mutable_snapshots()) {
    const Volume volume = *r.volumes.Find(one.volume());
    cluster.set_next_volume(std::max(cluster.next_volume(), one.snapshot().id() + 1));
    one.set_next_layer(AddLayer(r, volume, volume.size_bytes(), out));
    one.set_version(r.lines.Find(volume.lineage())->version());
    out.result.add_snapshots(one.snapshot().id());
  }
  if (plan.has_clone()) {
    plan.set_clone_id(cluster.next_volume());
    cluster.set_next_volume(cluster.next_volume() + 1);
    out.result.set_id(plan.clone_id());
    out.result.set_global_id(GlobalIdOf(cluster, plan.clone_id()));
  }
  if (!quiet) {
    cluster.set_last_operation(plan.id());
    out.result.set_operation(plan.id());
    PutCluster(r, cluster);
    r.operations.Put(plan.id(), plan);
    BumpGeneration(r, out);
    return absl::OkStatus();
  }
  PutCluster(r, cluster);
  FinishSnapshots(r, plan, std::move(clone), out);
  return absl::OkStatus();
}

// The old layers become the snapshots, all at once.
void FinishSnapshots(Records& r, const OperationRecord& record, std::optional<NewVolume> clone,
                     Outcome& out) {
  for (const auto& one : record.snapshots()) {
    const Volume& snapshot = one.snapshot();
    SP_CHECK(WritersBelow(r, one.volume(), one.next_layer()).empty());  // none writes a snapshot
    LayerRecord layer = *r.layers.Find({snapshot.lineage(), snapshot.layer()});
    layer.set_sealed(true);
    layer.set_snapshot(snapshot.id());
    layer.set_changed(BumpLine(r, snapshot.lineage(), out));
    r.layers.Put({snapshot.lineage(), snapshot.layer()}, layer);
    r.volumes.Put(snapshot.id(), snapshot);
  }
  if (clone) PutNewVolume(r, *std::move(clone), record.clone_id(), out);
  BumpGeneration(r, out);
}

}  // namespace storpool::metadata
