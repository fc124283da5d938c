// Snapshots, their sessions and their layers (design 9.3): the layer first, the snapshot after.
#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/requests.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/new_volume.h"
#include "lib/metadata/state/volumes/snapshots.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {
namespace {

void EndOperation(Records& r, const OperationRecord& record, Outcome& out) {
  r.operations.Erase(record.id());
  for (const auto& one : record.snapshots()) GrantHeldBack(r, one.volume(), out);
  if (record.has_move()) {
    GrantHeldBack(r, record.move().volume(), out);
    TouchVolume(r, record.move().volume(), out);
  }
  out.events.operations_over.push_back(record.id());
}

}  // namespace

absl::Status Apply(Records& r, const CreateSnapshots& c, Outcome& out) {
  absl::StatusOr<OperationRecord> plan = PlanSnapshots(r, c);
  if (!plan.ok()) return plan.status();
  return StartSnapshots(r, *std::move(plan), out);
}

std::optional<Table> PlaceOf(const Records& r, const SealSnapshots& c) {
  const OperationRecord* record = r.operations.Find(c.operation());
  if (record == nullptr || !record->has_clone()) return std::nullopt;
  return PlaceOfNewVolume(r, record->clone().create(), &record->snapshots(0).snapshot());
}

absl::Status Apply(Records& r, const SealSnapshots& c, Outcome& out) {
  const OperationRecord* known = r.operations.Find(c.operation());
  if (known == nullptr) return absl::OkStatus();
  const OperationRecord record = *known;
  std::map<Records::Pair, uint32_t> held;  // volume, client -> generation
  for (const SessionMoved& s : c.held()) held[{s.volume(), s.client()}] = s.generation();
  std::vector<AttachmentRecord> moved;
  for (const auto& one : record.snapshots()) {
    for (const AttachmentRecord* writer : WritersBelow(r, one.volume(), one.next_layer())) {
      const Attachment& a = writer->attachment();
      const auto it = held.find({one.volume(), a.client()});
      if (it == held.end() || it->second != a.generation() || !a.granted()) {
        return BusyForNow("a session of the group has changed meanwhile");
      }
      moved.push_back(*writer);
      moved.back().mutable_attachment()->set_layer(one.next_layer());
    }
  }
  std::optional<NewVolume> clone;
  if (record.has_clone()) {
    absl::StatusOr<NewVolume> planned = PlanClone(r, record);
    if (!planned.ok()) return planned.status();
    SP_RETURN_IF_ERROR(ChooseTable(r, *planned, out));
    clone = *std::move(planned);
  }
  EndOperation(r, record, out);
  for (const AttachmentRecord& a : moved) {
    PutAttachment(r, a);
    TouchAttachment(r, a.attachment().volume(), a.attachment().client(), out);
  }
  FinishSnapshots(r, record, std::move(clone), out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const AbortSnapshots& c, Outcome& out) {
  const OperationRecord* known = r.operations.Find(c.operation());
  if (known == nullptr) return absl::OkStatus();
  const OperationRecord record = *known;
  EndOperation(r, record, out);
  ForgetDone(r, c.operation());
  // The old layers are internal ones now; they go as soon as no session writes them.
  for (const auto& one : record.snapshots()) {
    Collect(r, one.snapshot().lineage(), one.snapshot().layer(), Why::kOther, out);
  }
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const SessionMoved& c, Outcome& out) {
  const AttachmentRecord* known = r.attachments.Find({c.volume(), c.client()});
  if (known == nullptr || known->attachment().generation() != c.generation()) {
    return absl::OkStatus();
  }
  const uint64_t lineage = r.volumes.Find(c.volume())->lineage();
  const uint32_t before = known->attachment().layer();
  if (c.layer() <= before || c.layer() > NewestLayer(r, lineage)) return absl::OkStatus();
  AttachmentRecord record = *known;
  record.mutable_attachment()->set_layer(c.layer());
  PutAttachment(r, record);
  TouchAttachment(r, c.volume(), c.client(), out);
  Collect(r, lineage, before, Why::kOther, out);
  out.result.set_changed(true);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const FreezeVolume& c, Outcome& out) {
  const absl::StatusOr<Volume> found = FindVolume(r, c.freeze().name(), false);
  if (!found.ok()) return found.status();
  SP_RETURN_IF_ERROR(CheckNoTarget(r, *found));
  SP_RETURN_IF_ERROR(CheckDetached(r, *found));
  SP_RETURN_IF_ERROR(CheckRoomForLayer(r, *found));
  if (!AllOpen(r, r.lines.Find(found->lineage())->table())) {
    return BusyForNow(absl::StrCat("volume ", NameOf(*found), " has chains that are not open"));
  }
  if (const FillRecord* fill = r.fills.Find(found->lineage()); fill != nullptr && !fill->done()) {
    return BusyForNow(
        absl::StrCat("volume ", NameOf(*found),
                     " is still being copied from its previous placement; see task list"));
  }
  Volume volume = *found;
  volume.set_snapshot(true);
  SP_RETURN_IF_ERROR(CheckQuota(r, volume, *found));
  volume.set_layer(NewestLayer(r, volume.lineage()));
  volume.set_delete_at_seconds(c.freeze().delete_at_seconds());
  volume.set_lifetime_end_seconds(c.lifetime_end_seconds());
  LayerRecord layer = *r.layers.Find({volume.lineage(), volume.layer()});
  layer.set_sealed(true);
  layer.set_snapshot(volume.id());
  layer.set_changed(BumpLine(r, volume.lineage(), out));
  r.layers.Put({volume.lineage(), volume.layer()}, layer);
  r.volumes.Put(volume.id(), volume);
  out.result.set_id(volume.id());
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const RetireLayers& c, Outcome& out) {
  ReleaseFormerParent(r, c.lineage(), c.durable(), out);
  std::vector<Records::Pair> retired;
  uint32_t newest = 0;
  auto it = r.removed.all().lower_bound({c.lineage(), 0});
  for (; it != r.removed.all().end() && it->first.first == c.lineage(); ++it) {
    if (it->second.removed().changed() > c.applied()) continue;
    newest = std::max(newest, it->second.removed().changed());
    retired.push_back(it->first);
  }
  for (const Records::Pair& key : retired) {
    r.volumes.Erase(r.removed.Find(key)->snapshot());
    r.removed.Erase(key);
  }
  if (retired.empty()) return absl::OkStatus();
  BumpLine(r, c.lineage(), out);
  Line line = *r.lines.Find(c.lineage());
  line.set_since(std::max(line.since(), newest));  // who has an older one is not told of these
  r.lines.Put(c.lineage(), line);
  out.result.set_changed(true);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
