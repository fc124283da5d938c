#include "lib/metadata/state/volumes/trash.h"

#include <set>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {
namespace {

absl::StatusOr<Volume> FindInTrash(const Records& r, const std::string& name) {
  if (name.empty()) return InvalidParam("name a volume in the trash; 'trash list' shows all");
  const Volume* newest = nullptr;
  size_t count = 0;
  for (const auto& [version, id] : r.trash) {
    const Volume* volume = r.volumes.Find(id);
    if (!Owns(r.project, volume->project())) continue;
    if (name != volume->name() && name != "~" + volume->global_id()) continue;
    newest = volume;
    ++count;
  }
  if (newest == nullptr) {
    return ObjectDoesNotExist({kinds::kVolume, name},
                              absl::StrCat("volume '", name, "' is not in the trash",
                                           r.cluster.settings().trash_retention_seconds() == 0
                                               ? ", which is off; 'mgmtConfig trashRetention 24h' "
                                                 "keeps volumes deleted from now on"
                                               : "; 'trash list' shows all"));
  }
  if (count == 1) return *newest;
  return InvalidParam(absl::StrCat(count, " volumes in the trash were named ", name,
                                   "; use a global id from 'trash list': the last one deleted is ~",
                                   newest->global_id()));
}

}  // namespace

void MoveToTrash(Records& r, Volume volume, const TrashEntry& entry) {
  volume.set_deleted(true);
  *volume.mutable_trash() = entry;
  volume.mutable_trash()->set_deleted_version(VersionNow(r));
  r.volumes.Put(volume.id(), volume);
}

void TakeFromTrash(Records& r, Volume volume) {
  volume.clear_deleted();
  volume.clear_trash();
  if (r.names.contains(volume.name())) volume.clear_name();
  r.volumes.Put(volume.id(), volume);
}

void EraseVolume(Records& r, uint64_t id, Outcome& out) {
  const uint64_t lineage = r.volumes.Find(id)->lineage();
  r.reservations.Erase(id);
  r.volumes.Erase(id);
  r.fills.Erase(lineage);
  Collect(r, lineage, NewestLayer(r, lineage), Why::kChildDeleted, out);
}

absl::Status Apply(Records& r, const UndeleteVolume& c, Outcome& out) {
  const VolumeUndeleteRequest& request = c.undelete();
  absl::StatusOr<Volume> volume = FindInTrash(r, request.name());
  if (!volume.ok()) return volume.status();
  if (!c.reported()) {
    SP_RETURN_IF_ERROR(CheckNotRestoring(r));  // The disks may report that it was purged.
    if (!request.rename().empty()) volume->set_name(request.rename());
    SP_RETURN_IF_ERROR(FitOwnerToName(r, volume->size_bytes(), *volume));
    if (r.names.contains(volume->name())) {
      return ObjectExists({kinds::kVolume, volume->name()},
                          absl::StrCat("the name ", volume->name(), " is in use; run 'volume ",
                                       request.name(), " undelete rename NEW'"));
    }
    SP_RETURN_IF_ERROR(CheckVolumeName(r, volume->name(), false));
  }
  out.result.set_id(volume->id());
  TakeFromTrash(r, *std::move(volume));
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const TrashPurgeRequest& c, Outcome& out) {
  if (c.all()) {
    if (!c.name().empty()) return InvalidParam("purge either one volume or all");
    const std::set<Records::Pair> trash = r.trash;  // Erasing changes the index.
    for (const auto& [version, id] : trash) {
      if (Owns(r.project, r.volumes.Find(id)->project())) EraseVolume(r, id, out);
    }
  } else {
    const absl::StatusOr<Volume> volume = FindInTrash(r, c.name());
    if (!volume.ok()) return volume.status();
    EraseVolume(r, volume->id(), out);
  }
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const TrashConfirmRequest&, Outcome& out) {
  SP_RETURN_IF_ERROR(CheckNotRestoring(r));
  const std::set<Records::Pair> trash = r.trash;  // Put changes the index.
  for (const auto& [version, id] : trash) {
    Volume volume = *r.volumes.Find(id);
    if (!volume.trash().held()) continue;
    volume.mutable_trash()->clear_held();
    r.volumes.Put(id, std::move(volume));
    BumpGeneration(r, out);
  }
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const ExpireTrash& c, Outcome& out) {
  for (const uint64_t id : c.volumes()) {
    const Volume* volume = r.volumes.Find(id);
    if (volume == nullptr || !volume->has_trash() || volume->trash().held() ||
        volume->trash().deleted_version() > c.decided_version()) {
      continue;
    }
    EraseVolume(r, id, out);
    BumpGeneration(r, out);
  }
  return absl::OkStatus();
}

}  // namespace storpool::metadata
