// Revert, and becoming independent of a parent (design 9.4, 9.5). Nothing is copied here.
#include <algorithm>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/merges.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

absl::Status Apply(Records& r, const RevertVolume& c, Outcome& out) {
  const VolumeRevertRequest& revert = c.revert();
  const absl::StatusOr<Volume> found = FindVolume(r, revert.name(), false);
  if (!found.ok()) return found.status();
  const absl::StatusOr<Volume> snapshot = FindVolume(r, revert.to_snapshot(), true);
  if (!snapshot.ok()) return snapshot.status();
  SP_RETURN_IF_ERROR(CheckDetached(r, *found));
  SP_RETURN_IF_ERROR(CheckRoomForLayer(r, *found));
  // A snapshot that was restored from a backup is related to no volume (lib/backup/state/tags.h).
  const bool is_restored = ClusterLevel(r) >= model::kRecoveryLevel &&
                           std::ranges::count(snapshot->tags(), "backup-id", &Tag::name) > 0;
  // Where a volume has moved to another template, its snapshots stayed behind.
  if (snapshot->on_volume() != found->id() && !IsAncestor(r, *snapshot, *found) && !is_restored) {
    return InvalidParam(absl::StrCat("volume ", NameOf(*found), " does not descend from snapshot ",
                                     NameOf(*snapshot), "; clone the snapshot instead"));
  }
  Volume volume = *found;
  const uint64_t before = volume.lineage();
  const uint32_t newest = NewestLayer(r, before);
  if (revert.revert_size()) volume.set_size_bytes(snapshot->size_bytes());
  SP_RETURN_IF_ERROR(CheckQuota(r, volume, *found));
  if (snapshot->lineage() == before && snapshot->layer() == NextOlder(r, before, newest)) {
    AddLayer(r, volume, volume.size_bytes(), out);
    RemoveLayer(r, before, newest, 0, out);
    r.volumes.Put(volume.id(), volume);
    const Line& line = *r.lines.Find(before);
    if (!line.has_filled() || snapshot->layer() < line.filled().layer()) {
      UnmarkFilled(r, before, out);  // What was copied to the newest layer is gone.
      if (r.fills.contains(before)) StartFill(r, volume);
    }
  } else {
    Line line;
    line.set_table(r.lines.Find(before)->table());
    SP_RETURN_IF_ERROR(SetParent(r, line, *snapshot));
    BeginLine(r, std::move(line), volume, out);
    r.volumes.Put(volume.id(), volume);
    r.fills.Erase(before);
    FillIfFarFromBase(r, volume);
    Collect(r, before, newest, Why::kOther, out);
  }
  out.result.set_id(volume.id());
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const RebaseVolume& c, Outcome& out) {
  const VolumeRebaseRequest& rebase = c.rebase();
  const absl::StatusOr<Volume> volume = FindVolume(r, rebase.name(), rebase.snapshot());
  if (!volume.ok()) return volume.status();
  if (!rebase.parent().empty()) {
    return InvalidParam(absl::StrCat(
        NameOf(*volume), " can only be made independent of all its parents (rebase to base); ",
        "to remove its own snapshots, delete them"));
  }
  const Line& line = *r.lines.Find(volume->lineage());
  if (ClusterLevel(r) >= model::kMergesLevel) {
    const FillRecord* running = r.merges.Find(line.lineage());
    if (!line.has_foreign_parent() ||
        (running != nullptr && running->merge().reason() == ParentMerge::REBASE)) {
      return absl::OkStatus();
    }
    ParentMerge merge;
    merge.set_reason(ParentMerge::REBASE);
    if (c.has_copied_bytes()) merge.set_copied_bytes(c.copied_bytes());
    StartMerge(r, line.lineage(), merge, out);
    out.result.set_id(volume->id());
    return absl::OkStatus();
  }
  const FillRecord* fill = r.fills.Find(line.lineage());
  const bool fills_it = fill != nullptr && (fill->volume() == volume->id() ||
                                            (fill->done() && volume->layer() >= fill->layer()));
  if (!line.has_foreign_parent() || (fills_it && !fill->returns())) {
    return absl::OkStatus();  // it is so already, or will be
  }
  if (volume->snapshot()) {
    return InvalidParam(absl::StrCat(Called(*volume), " cannot be rebased: it needs its parent ",
                                     "until it is deleted; rebase its volume, or a clone of it"));
  }
  if (fill != nullptr && !fill->done()) {
    return Busy(absl::StrCat(Called(*volume), " is still returning from a cancelled move; see '",
                             "volume ", NameOf(*volume), " status'"));
  }
  if (OldestLayer(r, line.lineage()) != NewestLayer(r, line.lineage())) {
    return Busy(absl::StrCat("volume ", NameOf(*volume),
                             " has snapshots that need its parent; delete them first"));
  }
  StartFill(r, *volume);
  out.result.set_id(volume->id());
  BumpGeneration(r, out);
  return absl::OkStatus();
}

// A session of its own copies (5.8). It is never used again once it is lost: what it still sends is
// refused by the heads, or finds entries.
absl::Status Apply(Records& r, const FillChanged& c, Outcome& out) {
  if (c.merged_lineage() != 0) return ChangeMerge(r, c, out);
  const Volume* volume = r.volumes.Find(c.volume());
  const FillRecord* known = volume == nullptr ? nullptr : r.fills.Find(volume->lineage());
  if (known == nullptr || known->done()) return absl::OkStatus();
  FillRecord fill = *known;
  if (c.client() == 0) {  // lost: its successor begins where it was
    fill.set_client(0);
  } else if (c.generation() == 0) {
    if (!r.clients.contains(c.client())) return absl::OkStatus();
    fill.set_client(c.client());
    fill.set_generation(TakeGeneration(r, c.volume()));
  } else {
    if (c.client() != fill.client() || c.generation() != fill.generation()) return absl::OkStatus();
    fill.set_next(std::max(fill.next(), std::min(c.next(), fill.end())));
    fill.set_done(c.done());
    fill.set_layer(NewestLayer(r, fill.lineage()));
  }
  r.fills.Put(fill.lineage(), fill);
  out.events.fills.insert(fill.lineage());
  out.result.set_changed(true);
  if (fill.done()) {
    CutParent(r, fill.lineage(), out);
    BumpGeneration(r, out);
  }
  return absl::OkStatus();
}

}  // namespace storpool::metadata
