// Volumes and snapshots changed. A volume that moves to another template, or gets a placement of
// its own (design 6.11), begins a new lineage there, whose foreign parent is the layer that it had,
// filled in the background (9.4).
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/attachments.h"
#include "lib/metadata/state/chain_tables.h"
#include "lib/metadata/state/chains.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/collecting.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/find_by_name.h"
#include "lib/metadata/state/line_changes.h"
#include "lib/metadata/state/lines.h"
#include "lib/metadata/state/new_volume.h"
#include "lib/metadata/state/placing.h"
#include "lib/metadata/state/versions.h"
#include "lib/metadata/state/volume_limits.h"
#include "lib/metadata/state/volume_parts.h"
#include "lib/metadata/state/volume_version.h"
#include "lib/metadata/state/volumes.h"
#include "lib/model/names.h"

namespace storpool::metadata {
namespace {

absl::Status UpdateSnapshotParts(const VolumeUpdateRequest& update, Volume& volume) {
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
  if (size_bytes > volume.size_bytes()) return absl::OkStatus();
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

bool NamesPlacement(const VolumeUpdateRequest& update) {
  return update.has_replication() || update.has_place_all() || update.has_place_head() ||
         update.has_place_tail();
}

// What the request says replaces what the policy has.
void Change(const VolumeUpdateRequest& update, Table& policy) {
  const auto group = [&](const std::string& name) {
    return name.empty() ? policy.place_all() : name;
  };
  if (update.has_replication()) policy.set_replication(update.replication());
  if (update.has_place_all()) {
    policy.set_place_all(update.place_all().empty() ? "default" : update.place_all());
  }
  if (update.has_place_head()) policy.set_place_head(group(update.place_head()));
  if (update.has_place_tail()) policy.set_place_tail(group(update.place_tail()));
}

// Its id is 0 if no table is known to be the right one.
absl::StatusOr<Table> PlaceWanted(const Records& r, const VolumeUpdateRequest& update,
                                  const Volume& volume) {
  Table wanted = *r.tables.Find(r.lines.Find(volume.lineage())->table());
  const Template* t = r.templates.Find(volume.template_id());
  if (!update.template_name().empty()) {
    t = FindTemplate(r, update.template_name());
    if (t == nullptr) return NoTemplate(update.template_name());
    if (t->id() != volume.template_id()) {
      wanted = PolicyOfTemplate(*t);
      wanted.set_id(t->table());
    }
  }
  const Table before = wanted;
  Change(update, wanted);
  if (SamePolicy(before, wanted)) return wanted;
  const bool as_template = t != nullptr && SamePolicy(PolicyOfTemplate(*t), wanted);
  wanted.set_template_id(as_template ? t->id() : 0);
  wanted.set_id(as_template ? t->table() : FindTableFor(r, wanted));
  return wanted;
}

absl::Status MoveTo(Records& r, const Table& place, Volume& volume, Outcome& out) {
  SP_RETURN_IF_ERROR(CheckDetached(r, volume));
  SP_RETURN_IF_ERROR(CheckRoomForLayer(r, volume));
  const uint64_t before = volume.lineage();
  if (!AllOpen(r, r.lines.Find(before)->table())) {  // what a former session sent could turn up
    return BusyForNow(absl::StrCat("volume ", NameOf(volume), " has chains that are not open"));
  }
  NewVolume plan{volume, {}, place};
  plan.policy.set_chains(0);
  Volume held = volume;
  held.set_layer(NewestLayer(r, before));
  SP_RETURN_IF_ERROR(SetParent(r, plan.line, held));
  SP_RETURN_IF_ERROR(ChooseTable(r, plan, out));
  LayerRecord layer = *r.layers.Find({before, held.layer()});
  layer.set_sealed(true);
  layer.set_changed(BumpLine(r, before, out));
  r.layers.Put({before, held.layer()}, layer);
  BeginLine(r, std::move(plan.line), volume, out);
  r.volumes.Put(volume.id(), volume);
  r.fills.Erase(before);
  StartFill(r, volume);
  return absl::OkStatus();
}

// A snapshot lies where its volume did; only what is cloned from it follows another template.
absl::Status ChangePlace(Records& r, const VolumeUpdateRequest& update, Volume& volume,
                         Outcome& out) {
  if (update.template_name().empty() && !NamesPlacement(update)) return absl::OkStatus();
  const absl::StatusOr<Table> place = PlaceWanted(r, update, volume);
  if (!place.ok()) return place.status();
  const bool moves = place->id() != r.lines.Find(volume.lineage())->table();
  if (volume.snapshot() && NamesPlacement(update) && moves) {
    return InvalidParam(absl::StrCat("snapshot ", NameOf(volume),
                                     " cannot be moved; clone it with another placement"));
  }
  if (moves && !volume.snapshot()) SP_RETURN_IF_ERROR(MoveTo(r, *place, volume, out));
  if (const Template* t = FindTemplate(r, update.template_name())) {
    volume.set_template_id(t->id());
    volume.set_template_name(t->name());
  }
  return absl::OkStatus();
}

}  // namespace

std::optional<Table> PlaceOf(const Records& r, const UpdateVolume& c) {
  if (!NamesPlacement(c.update())) return std::nullopt;  // a template has its table
  const absl::StatusOr<Volume> volume = FindVolume(r, c.update().name(), c.update().snapshot());
  if (!volume.ok()) return std::nullopt;
  const absl::StatusOr<Table> place = PlaceWanted(r, c.update(), *volume);
  return place.ok() ? std::optional(*place) : std::nullopt;
}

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
  }
  SP_RETURN_IF_ERROR(CheckTags(update.tags(), ClusterLevel(r)));
  MergeTags(update.tags(), volume);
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
  SP_RETURN_IF_ERROR(ChangePlace(r, update, volume, out));  // the last that may fail
  Resize(r, volume, size_bytes, out);
  if (volume.SerializeAsString() == found->SerializeAsString()) return absl::OkStatus();
  r.volumes.Put(volume.id(), volume);
  TouchVolume(r, volume.id(), out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
