#include "lib/metadata/state/restore/found_lines.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/restore/found_chains.h"
#include "lib/metadata/state/restore/jumps.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// The second halves of the keys that begin with `first`.
template <class Record>
std::vector<uint32_t> KeysUnder(const Collection<Records::Pair, Record>& records, uint64_t first) {
  std::vector<uint32_t> keys;
  auto it = records.all().lower_bound({first, 0});
  for (; it != records.all().end() && it->first.first == first; ++it) {
    keys.push_back(static_cast<uint32_t>(it->first.second));
  }
  return keys;
}

void EraseDeleted(Records& r, uint64_t id, Outcome& out) {
  if (!r.volumes.contains(id)) return;
  ReleaseDeleted(r, id, out);
  const auto& targets = IscsiOf(r).targets();
  if (const auto it = std::ranges::find(targets, id, &IscsiTarget::volume); it != targets.end()) {
    IscsiSettings settings = IscsiOf(r);
    settings.mutable_targets()->DeleteSubrange(static_cast<int>(it - targets.begin()), 1);
    r.iscsi.Put(0, std::move(settings));
  }
  r.reservations.Erase(id);
  r.volumes.Erase(id);
}

void ReplaceLine(Records& r, const Line& found, Outcome& out) {
  const uint64_t lineage = found.lineage();
  Line line = found;
  line.clear_layers();
  line.clear_removed();
  Jump(line);
  // A fill ends by removing or replacing the parent.
  const Line* known = r.lines.Find(lineage);
  if (known != nullptr && known->parent_lineage() != line.parent_lineage()) r.fills.Erase(lineage);
  r.lines.Put(lineage, line);
  for (const Layer& layer : found.layers()) {
    LayerRecord record;
    if (const LayerRecord* before = r.layers.Find({lineage, layer.id()})) record = *before;
    record.set_size_bytes(layer.size_bytes());
    record.set_cut_bytes(layer.cut_bytes());
    record.set_sealed(layer.sealed());
    record.set_changed(line.version());
    r.layers.Put({lineage, layer.id()}, record);
  }
  for (const uint32_t layer : KeysUnder(r.layers, lineage)) {
    const LayerRecord record = *r.layers.Find({lineage, layer});
    if (record.changed() == line.version()) continue;
    EraseDeleted(r, record.snapshot(), out);
    r.layers.Erase({lineage, layer});
  }
  for (const uint32_t layer : KeysUnder(r.removed, lineage)) {
    EraseDeleted(r, r.removed.Find({lineage, layer})->snapshot(), out);
    r.removed.Erase({lineage, layer});
  }
  // All disks are told again: one that was away may still have these layers.
  for (const RemovedLayer& removed : found.removed()) {
    RemovedRecord record;
    *record.mutable_removed() = removed;
    record.mutable_removed()->set_changed(line.version());
    r.removed.Put({lineage, removed.layer()}, record);
  }
}

// A move or a revert gave the volume a later lineage: it follows its data there. Not to one that an
// earlier restore has lost, because the volume may have been written since.
void UpdateOwner(Records& r, const Line& line) {
  const uint64_t lineage = line.lineage();
  const Volume* owner = r.volumes.Find(line.volume());
  if (owner == nullptr || owner->snapshot()) return;
  const bool follows = lineage >= r.cluster.lost_lineages().rbegin()->first();
  if (!follows && owner->lineage() != lineage) return;
  Volume volume = *owner;
  volume.set_size_bytes(line.layers().rbegin()->size_bytes());
  if (follows) {
    r.fills.Erase(volume.lineage());
    if (r.lines.Find(volume.lineage())->table() != line.table()) {
      volume.set_template_id(r.tables.Find(line.table())->template_id());
      volume.clear_template_name();
    }
    volume.set_lineage(lineage);
    ResumeFill(r, volume);
  }
  r.volumes.Put(volume.id(), volume);
}

bool LacksParent(const Records& r, const Line& line) {
  return line.has_foreign_parent() &&
         !r.layers.contains({line.parent_lineage(), line.parent_layer()});
}

void TakeLiveLine(Records& r, const Line& line, Outcome& out) {
  if (!r.lines.contains(line.lineage())) {
    TakeFoundTable(r, line.table(), out);
    if (!r.tables.contains(line.table()) || LacksParent(r, line)) return;
  }
  r.lost_lines.Erase(line.lineage());
  ReplaceLine(r, line, out);
  UpdateOwner(r, line);
}

void TakeDroppedLine(Records& r, uint64_t lineage, Outcome& out) {
  const Line* known = r.lines.Find(lineage);
  if (known == nullptr) return r.lost_lines.Put(lineage, DeletedLine(lineage));
  r.lost_lines.Erase(lineage);
  const Volume* owner = r.volumes.Find(known->volume());
  if (owner != nullptr && owner->lineage() == lineage) EraseDeleted(r, owner->id(), out);
  for (const uint32_t layer : KeysUnder(r.layers, lineage)) {
    EraseDeleted(r, r.layers.Find({lineage, layer})->snapshot(), out);
  }
  DropLine(r, lineage, Why::kOther, out);
}

}  // namespace

bool IsNewerLine(const Records& r, const Line& found) {
  if (found.since() != 0) return false;
  if (const Line* reported = r.lost_lines.Find(found.lineage())) {
    return found.version() > reported->version();
  }
  const Line* known = r.lines.Find(found.lineage());
  if (known == nullptr) return IsLost(r, found.lineage());
  return !known->dropped() && (found.dropped() || found.table() == known->table()) &&
         uint64_t{found.version()} + kLineVersionJump > known->version();
}

void TakeFoundLines(Records& r, Outcome& out) {
  // By lineage, so parents come before their clones, and a volume ends at its last lineage.
  const std::map<uint64_t, Line> found = r.lost_lines.all();
  for (const auto& [lineage, line] : found) {
    if (!line.dropped()) TakeLiveLine(r, line, out);
  }
  for (const auto& [lineage, line] : found) {
    if (line.dropped()) TakeDroppedLine(r, lineage, out);
  }
  // A parent goes only after its clones have stopped needing it.
  for (const auto& [lineage, line] : r.lines.all()) {
    if (!LacksParent(r, line)) continue;
    BumpLine(r, lineage, out);
    ForgetParent(r, lineage, out);
  }
  // Fills begin anew, which that of a frozen volume cannot: it keeps its parent.
  for (const auto& [id, volume] : r.volumes.all()) {
    const FillRecord* fill = r.fills.Find(volume.lineage());
    if (fill != nullptr && fill->volume() == id && volume.snapshot()) {
      r.fills.Erase(volume.lineage());
    }
  }
  for (const auto& [lineage, fill] : std::map(r.fills.all())) {
    if (HasLostVolume(r, fill) && ClusterLevel(r) >= model::kMergesLevel) r.fills.Erase(lineage);
  }
  r.found_tables.TakeAll();
  r.found_chains.TakeAll();
}

void ReleaseDeleted(Records& r, uint64_t id, Outcome& out) {
  for (const uint32_t client : KeysUnder(r.attachments, id)) {
    DropFencesOf(r, id, client);
    RemoveAttachment(r, id, client, out);
  }
  for (const auto& [key, t] : r.templates.all()) {
    if (t.parent() != id) continue;
    Template changed = t;
    changed.clear_parent();
    r.templates.Put(key, changed);
  }
}

void ResumeFill(Records& r, const Volume& volume) {
  const Line& line = *r.lines.Find(volume.lineage());
  if (!line.has_foreign_parent()) return;
  if (IsSourceOfMove(r, line.parent_lineage(), line.parent_layer())) return StartFill(r, volume);
  FillIfFarFromBase(r, volume);
}

bool IsSourceOfMove(const Records& r, uint64_t lineage, uint32_t layer) {
  if (layer != NewestLayer(r, lineage) || r.layers.Find({lineage, layer})->snapshot() != 0 ||
      r.forgotten.contains({lineage, layer}) || Clones(r, lineage, layer) != 1) {
    return false;
  }
  const Line& source = *r.lines.Find(lineage);
  const Line& clone = *r.lines.Find(std::get<2>(*r.clones.lower_bound({lineage, layer, 0})));
  return clone.volume() == source.volume() && clone.table() != source.table();
}

}  // namespace storpool::metadata
