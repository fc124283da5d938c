// Volumes and snapshots changed: name, tags, limits, size. Their placement is in moves.h.
#include <algorithm>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/metadata/state/volumes/volume_limits.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volume_version.h"
#include "lib/metadata/state/volumes/volumes.h"
#include "lib/model/names.h"

namespace storpool::metadata {
namespace {

absl::Status UpdateSnapshotParts(const VolumeUpdateRequest& update, Volume& volume) {
  if (update.has_is_public()) {
    if (!volume.snapshot() || volume.transient()) {
      return InvalidParam(absl::StrCat(Called(volume), " cannot be public; take a snapshot"));
    }
    volume.set_is_public(update.is_public());
  }
  if (!update.has_bind() && !update.has_delete_at_seconds()) return absl::OkStatus();
  if (!volume.snapshot()) {
    return InvalidParam(absl::StrCat("volume ", NameOf(volume),
                                     " is not a snapshot: it cannot be bound or expire"));
  }
  if (update.has_bind()) volume.set_bound(update.bind());
  if (update.has_delete_at_seconds()) volume.set_delete_at_seconds(update.delete_at_seconds());
  return absl::OkStatus();
}

absl::Status CheckResize(const Records& r, const Volume& volume, uint64_t size_bytes,
                         bool shrink_ok) {
  if (size_bytes == volume.size_bytes()) return absl::OkStatus();
  SP_RETURN_IF_ERROR(AsInvalid(model::ValidateVolumeSize(size_bytes)));
  if (volume.snapshot()) {
    return InvalidParam(absl::StrCat("snapshot ", NameOf(volume), " cannot be resized"));
  }
  SP_RETURN_IF_ERROR(CheckRoomForLayer(r, volume));
  Volume resized = volume;
  resized.set_size_bytes(size_bytes);
  if (size_bytes > volume.size_bytes()) return CheckQuota(r, resized, volume);
  if (!shrink_ok) {
    return InvalidParam(absl::StrCat("volume ", NameOf(volume), " has ", volume.size_bytes(),
                                     " bytes; to discard the data beyond ", size_bytes,
                                     " permanently, add shrinkOk"));
  }
  if (size_bytes % kBlockBytes != 0) {  // what lies beyond is cut off by whole blocks
    return InvalidParam(absl::StrCat("volume ", NameOf(volume),
                                     " can only shrink to a multiple of ", kBlockBytes,
                                     " bytes, not to ", size_bytes));
  }
  return CheckOneWriter(r, volume);
}

void Resize(Records& r, Volume& volume, uint64_t size_bytes, Outcome& out) {
  if (size_bytes == volume.size_bytes()) return;
  const uint64_t lineage = volume.lineage();
  const uint32_t newest = NewestLayer(r, lineage);
  if (size_bytes > volume.size_bytes()) {
    LayerRecord layer = *r.layers.Find({lineage, newest});
    layer.set_size_bytes(size_bytes);
    layer.set_changed(BumpLine(r, lineage, out));
    r.layers.Put({lineage, newest}, layer);
  } else {
    // A new layer with the smaller cut; the old one is merged into it when no session writes it any
    // more, and what lies beyond the cut is freed then (4.7).
    AddLayer(r, volume, size_bytes, out);
    Collect(r, lineage, newest, Why::kOther, out);
  }
  volume.set_size_bytes(size_bytes);
}

}  // namespace

absl::Status Apply(Records& r, const UpdateVolume& c, Outcome& out) {
  const VolumeUpdateRequest& update = c.update();
  const absl::StatusOr<Volume> found = FindVolume(r, update.name(), update.snapshot());
  if (!found.ok()) return found.status();
  SP_RETURN_IF_ERROR(CheckVersion(*found, update.run_if_version_is()));
  Volume volume = *found;
  out.result.set_id(volume.id());
  if (update.has_rename() && update.rename() != volume.name()) {
    SP_RETURN_IF_ERROR(CheckVolumeName(r, update.rename(), volume.snapshot()));
    volume.set_name(update.rename());
    volume.clear_auto_name();
    SP_RETURN_IF_ERROR(FitOwnerToName(
        r, std::max(update.size_bytes(), volume.size_bytes() + update.size_add_bytes()), volume));
  }
  SP_RETURN_IF_ERROR(CheckTags(update.tags(), ClusterLevel(r)));
  MergeTags(update.tags(), volume);
  NoteWhoSetTags(r, update.tags(), volume);
  SP_RETURN_IF_ERROR(CheckTagCount(volume));
  SP_RETURN_IF_ERROR(UpdateSnapshotParts(update, volume));
  if (update.has_delete_at_seconds()) volume.set_lifetime_end_seconds(c.lifetime_end_seconds());
  if (update.has_limits()) {
    Limits limits = volume.limits();
    Merge(update.limits(), limits);
    volume.clear_limits();
    if (IsLimited(limits)) *volume.mutable_limits() = limits;
  }
  if (update.has_size_bytes() && update.size_add_bytes() != 0) {
    return InvalidParam(absl::StrCat("volume ", NameOf(*found), ": either size or sizeAdd"));
  }
  if (update.size_add_bytes() > kVolumeBytesMax) {
    return InvalidParam(
        absl::StrCat("volume ", NameOf(*found), ": sizeAdd is above ", kVolumeBytesMax));
  }
  const uint64_t size_bytes =
      update.has_size_bytes() ? update.size_bytes() : volume.size_bytes() + update.size_add_bytes();
  SP_RETURN_IF_ERROR(CheckResize(r, volume, size_bytes, update.shrink_ok()));
  SP_RETURN_IF_ERROR(ChangePlace(r, c, volume, out));  // the last that may fail
  Resize(r, volume, size_bytes, out);
  if (volume.SerializeAsString() == found->SerializeAsString()) return absl::OkStatus();
  if (volume.project() != found->project()) EndFormerReservations(r, volume.id());
  r.volumes.Put(volume.id(), volume);
  TouchVolume(r, volume.id(), out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
