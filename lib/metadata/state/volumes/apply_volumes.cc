// Volumes and snapshots: created, deleted.
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/new_volume.h"
#include "lib/metadata/state/volumes/snapshots.h"
#include "lib/metadata/state/volumes/trash.h"
#include "lib/metadata/state/volumes/volume_version.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {
namespace {

// What the volume holds now: a transient snapshot of it first (9.3), then a clone of that.
absl::Status CloneOfVolume(Records& r, const CreateVolume& c, Outcome& out) {
  CreateSnapshots take;
  take.set_now_seconds(c.now_seconds());
  take.mutable_create()->add_volumes()->set_volume(c.create().base_on());
  absl::StatusOr<OperationRecord> plan = PlanSnapshots(r, take);
  if (!plan.ok()) return plan.status();
  Volume& snapshot = *plan->mutable_snapshots(0)->mutable_snapshot();
  snapshot.set_transient(true);
  SP_ASSIGN_OR_RETURN(*snapshot.mutable_project(),
                      OwnerOfNew(r, c.create().name(), c.create().project()));
  Volume clone;
  clone.set_project(snapshot.project());
  MergeTags(c.create().tags(), clone);
  NoteWhoSetTags(r, c.create().tags(), clone);
  *snapshot.mutable_admin_tags() = clone.admin_tags();
  *plan->mutable_clone() = c;
  if (c.create().name() == snapshot.name() && !snapshot.name().empty()) {
    return InvalidParam(absl::StrCat("a clone cannot be named ", snapshot.name()));
  }
  return StartSnapshots(r, *std::move(plan), out);
}

// Shown as "*name" until every disk has handed its entries over; while a clone needs it, until
// then.
void DeleteSnapshot(Records& r, Volume snapshot, Outcome& out) {
  snapshot.set_deleted(true);
  r.volumes.Put(snapshot.id(), snapshot);
  Collect(r, snapshot.lineage(), snapshot.layer(), Why::kChildDeleted, out);
  BumpGeneration(r, out);
}

}  // namespace

std::optional<Table> PlaceOf(const Records& r, const CreateVolume& c) {
  const VolumeCreateRequest& create = c.create();
  const std::string& origin = create.parent().empty() ? create.base_on() : create.parent();
  if (origin.empty()) return PlaceOfNewVolume(r, create, nullptr);
  const absl::StatusOr<Volume> parent = FindVolume(r, origin, !create.parent().empty());
  return parent.ok() ? PlaceOfNewVolume(r, create, &*parent) : std::nullopt;
}

absl::Status Apply(Records& r, const CreateVolume& c, Outcome& out) {
  const VolumeCreateRequest& create = c.create();
  SP_RETURN_IF_ERROR(CheckVolumeName(r, create.name(), false));
  if (!create.parent().empty() && !create.base_on().empty()) {
    return InvalidParam(absl::StrCat("volume ", create.name(), ": either parent or baseOn"));
  }
  if (!create.base_on().empty()) return CloneOfVolume(r, c, out);
  const Volume* parent = nullptr;
  absl::StatusOr<Volume> found;
  if (!create.parent().empty()) {
    found = FindVolume(r, create.parent(), true);
    if (!found.ok()) return found.status();
    parent = &*found;
  } else if (const Template* t = FindTemplate(r, create.template_name())) {
    parent = r.volumes.Find(t->parent());  // 0: none
    if (parent != nullptr && !Sees(r.project, *parent)) {
      return absl::PermissionDeniedError(absl::StrCat(
          "template ", t->name(), " clones a snapshot that is not of project ", r.project,
          "; choose another template, or have an admin make that snapshot public"));
    }
  }
  absl::StatusOr<NewVolume> plan = PlanVolume(r, c, parent);
  if (!plan.ok()) return plan.status();
  SP_RETURN_IF_ERROR(CheckQuotas(r, {&plan->volume, 1}));
  SP_RETURN_IF_ERROR(ChooseTable(r, *plan, out));
  PutNewVolume(r, *std::move(plan), r.cluster.next_volume(), out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const DeleteVolume& c, Outcome& out) {
  const VolumeDeleteRequest& remove = c.remove();
  const absl::StatusOr<Volume> volume = FindVolume(r, remove.name(), remove.snapshot());
  if (!volume.ok()) return volume.status();
  SP_RETURN_IF_ERROR(CheckVersion(*volume, remove.run_if_version_is()));
  SP_RETURN_IF_ERROR(CheckDeletable(r, *volume));
  out.result.set_id(volume->id());
  if (volume->snapshot()) {
    DeleteSnapshot(r, *volume, out);
    return absl::OkStatus();
  }
  if (c.has_trash()) {
    MoveToTrash(r, *volume, c.trash());
  } else {
    EraseVolume(r, volume->id(), out);
  }
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const DeleteExpired& c, Outcome& out) {
  if (c.lifetime_clock_seconds() > r.cluster.lifetime_clock_seconds()) {
    ClusterRecord cluster = r.cluster;
    cluster.set_lifetime_clock_seconds(c.lifetime_clock_seconds());
    PutCluster(r, cluster);
  }
  for (uint64_t id : c.snapshots()) {
    const Volume* snapshot = r.volumes.Find(id);
    if (snapshot == nullptr || !snapshot->snapshot() || snapshot->deleted()) continue;
    const int64_t at = snapshot->delete_at_seconds();
    if (at == 0 || at > c.now_seconds() || !CheckDeletable(r, *snapshot).ok()) continue;
    DeleteSnapshot(r, *snapshot, out);
  }
  return absl::OkStatus();
}

}  // namespace storpool::metadata
