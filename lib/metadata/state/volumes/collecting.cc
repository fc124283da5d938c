#include "lib/metadata/state/volumes/collecting.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/move_source.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// Apart from its snapshot and its clones.
bool IsInUse(const Records& r, uint64_t lineage, uint32_t layer) {
  for (const FormerParent& former : r.cluster.former_parents()) {
    if (former.parent_lineage() == lineage && former.parent_layer() == layer) return true;
  }
  if (r.forgotten.contains({lineage, layer})) return true;
  if (r.forgotten.contains({lineage, 0}) && layer == NewestLayer(r, lineage)) return true;
  if (const auto it = r.operations_of.find(lineage); it != r.operations_of.end()) {
    for (const auto& one : r.operations.Find(it->second)->snapshots()) {
      if (one.snapshot().lineage() == lineage && one.snapshot().layer() == layer) return true;
    }
  }
  const Volume* owner = r.volumes.Find(r.lines.Find(lineage)->volume());
  if (owner == nullptr || owner->snapshot() || owner->lineage() != lineage) return false;
  if (layer == NewestLayer(r, lineage)) return true;
  auto it = r.attachments.all().lower_bound({owner->id(), 0});
  for (; it != r.attachments.all().end() && it->first.first == owner->id(); ++it) {
    if (it->second.attachment().layer() == layer) return true;  // a session may still write it
  }
  return false;
}

bool Needs(const Records& r, uint64_t lineage, uint32_t layer) {
  const LayerRecord& record = *r.layers.Find({lineage, layer});
  if (record.snapshot() != 0 && !r.volumes.Find(record.snapshot())->deleted()) return true;
  return Clones(r, lineage, layer) != 0 || IsInUse(r, lineage, layer);
}

bool IsAttachedOrInTemplate(const Records& r, const Volume& snapshot) {
  const auto attached = r.attachments.all().lower_bound({snapshot.id(), 0});
  if (attached != r.attachments.all().end() && attached->first.first == snapshot.id()) return true;
  return std::ranges::any_of(r.templates.all(),
                             [&](const auto& t) { return t.second.parent() == snapshot.id(); });
}

// Transient snapshots go with what needed them; bound ones only where their last child was deleted,
// not where it was reverted or moved, or where somebody has only looked at them.
bool GoesByItself(const Records& r, const Volume& snapshot, Why why) {
  const bool bound = snapshot.bound() && why == Why::kChildDeleted;
  if (snapshot.deleted() || (!bound && !snapshot.transient())) return false;
  if (IsAttachedOrInTemplate(r, snapshot)) return false;
  const bool newer = NextNewer(r, snapshot.lineage(), snapshot.layer()) != 0;
  return Clones(r, snapshot.lineage(), snapshot.layer()) == 0 && (snapshot.transient() || !newer);
}

// The layers that have the whole copy stop reading the parent, which older ones still need.
void MarkFilled(Records& r, const FillRecord& fill, Outcome& out) {
  const uint64_t lineage = fill.lineage();
  if (ClusterLevel(r) < model::kCancelMoveLevel || r.lines.Find(lineage)->has_filled()) return;
  BumpLine(r, lineage, out);
  Line line = *r.lines.Find(lineage);
  Line returned = line;
  const bool returns = fill.returns() && SkipTo(r, fill.source().lineage(), returned);
  Line::Filled& filled = *line.mutable_filled();
  filled.set_layer(fill.layer());
  filled.set_parent_lineage(returned.parent_lineage());
  filled.set_parent_layer(returned.parent_layer());
  filled.set_parent_size_bytes(returns ? returned.parent_size_bytes() : 0);
  r.lines.Put(lineage, line);
  TouchVolume(r, line.volume(), out);
}

}  // namespace

bool IsOnlyForOneClone(const Records& r, uint64_t lineage, uint32_t layer) {
  const Volume* snapshot = r.volumes.Find(r.layers.Find({lineage, layer})->snapshot());
  if (snapshot != nullptr && !snapshot->deleted() &&
      (!snapshot->transient() || IsAttachedOrInTemplate(r, *snapshot)))
    return false;
  // Not by Clones, which would count all those of an image.
  const auto second = std::next(r.clones.lower_bound({lineage, layer, 0}));
  return (second == r.clones.end() || std::get<0>(*second) != lineage) &&
         NextNewer(r, lineage, layer) == 0 && !IsInUse(r, lineage, layer);
}

// Nothing of it is needed any more: every disk is to drop what it has, also one that is away now.
void DropLine(Records& r, uint64_t lineage, Why why, Outcome& out) {
  BumpLine(r, lineage, out);
  Line line = *r.lines.Find(lineage);
  const Line before = line;
  line.set_dropped(true);
  line.set_since(line.version());  // whoever has an older one needs all of it: nothing is left
  line.set_has_foreign_parent(false);
  line.clear_skipped_parents();
  std::vector<uint32_t> layers;
  std::vector<Records::Pair> removed;
  for (uint32_t at = OldestLayer(r, lineage); at != 0; at = NextNewer(r, lineage, at)) {
    layers.push_back(at);
  }
  for (uint32_t layer : layers) {
    r.volumes.Erase(r.layers.Find({lineage, layer})->snapshot());
    r.layers.Erase({lineage, layer});
  }
  auto it = r.removed.all().lower_bound({lineage, 0});
  for (; it != r.removed.all().end() && it->first.first == lineage; ++it) {
    removed.push_back(it->first);
  }
  for (const Records::Pair& key : removed) {
    r.volumes.Erase(r.removed.Find(key)->snapshot());
    r.removed.Erase(key);
  }
  r.fills.Erase(lineage);
  r.merges.Erase(lineage);
  DropRecord drop;
  drop.set_lineage(lineage);
  drop.set_table(line.table());
  for (uint32_t disk : DisksOfTable(r, line.table())) {
    drop.add_disks(disk);
    out.events.disks_with_drops.insert(disk);
  }
  r.lines.Put(lineage, line);
  r.drops.Put(lineage, drop);
  if (drop.disks().empty()) {
    r.drops.Erase(lineage);
    EraseLine(r, lineage, out);
  }
  ReleaseFormerParent(r, lineage, UINT32_MAX, out);
  for (const Line::SkippedParent& skipped : before.skipped_parents()) {
    Collect(r, skipped.lineage(), skipped.layer(), why, out);
  }
  if (!before.has_foreign_parent()) return;
  Collect(r, before.parent_lineage(), before.parent_layer(), why, out);
}

// Removes the layer if nobody needs it any more, then those that only it needed.
void Collect(Records& r, uint64_t lineage, uint32_t layer, Why why, Outcome& out) {
  if (r.cluster.restoring()) return;  // at its end all is looked at
  while (layer != 0) {
    const LayerRecord* record = r.layers.Find({lineage, layer});
    if (record == nullptr) return;
    if (record->snapshot() != 0 && GoesByItself(r, *r.volumes.Find(record->snapshot()), why)) {
      Volume snapshot = *r.volumes.Find(record->snapshot());
      snapshot.set_deleted(true);
      r.volumes.Put(snapshot.id(), snapshot);
    }
    if (Needs(r, lineage, layer)) return;
    const uint32_t older = NextOlder(r, lineage, layer);
    const uint32_t newer = NextNewer(r, lineage, layer);
    if (older == 0 && newer == 0) return DropLine(r, lineage, why, out);
    RemoveLayer(r, lineage, layer, newer, out);
    if (newer != 0) return CutParent(r, lineage, out);
    layer = older;  // it is the newest now
  }
}

void RemoveLayer(Records& r, uint64_t lineage, uint32_t layer, uint32_t into, Outcome& out) {
  const LayerRecord record = *r.layers.Find({lineage, layer});
  const uint32_t version = BumpLine(r, lineage, out);
  RemovedRecord removed;
  removed.set_snapshot(record.snapshot());
  removed.mutable_removed()->set_layer(layer);
  removed.mutable_removed()->set_changed(version);
  if (into != 0) {
    LayerRecord heir = *r.layers.Find({lineage, into});
    removed.mutable_removed()->set_into(into);
    removed.mutable_removed()->set_cut_bytes(heir.cut_bytes());
    heir.set_cut_bytes(std::min(heir.cut_bytes(), record.cut_bytes()));
    heir.set_changed(version);
    r.layers.Put({lineage, into}, heir);
  }
  r.layers.Erase({lineage, layer});
  r.removed.Put({lineage, layer}, removed);
}

// Removed only when no readable layer is older than the end of the fill (9.4).
void CutParent(Records& r, uint64_t lineage, Outcome& out) {
  const FillRecord* fill = r.fills.Find(lineage);
  if (fill == nullptr || !fill->done()) return;
  if (OldestLayer(r, lineage) < fill->layer()) return MarkFilled(r, *fill, out);
  BumpLine(r, lineage, out);
  Line line = *r.lines.Find(lineage);
  line.clear_filled();
  if (!fill->returns() || !SkipTo(r, fill->source().lineage(), line)) {
    return ForgetParent(r, lineage, out);
  }
  r.fills.Erase(lineage);
  ReplaceParent(r, line, out);
}

void ReplaceParent(Records& r, const Line& line, Outcome& out) {
  const uint64_t lineage = line.lineage();
  const Line before = *r.lines.Find(lineage);
  r.lines.Put(lineage, line);
  TouchVolume(r, line.volume(), out);
  ClusterRecord cluster = r.cluster;
  FormerParent& former = *cluster.add_former_parents();
  former.set_lineage(lineage);
  former.set_version(line.version());
  former.set_parent_lineage(before.parent_lineage());
  former.set_parent_layer(before.parent_layer());
  PutCluster(r, cluster);
}

void ReleaseFormerParent(Records& r, uint64_t lineage, uint32_t version, Outcome& out) {
  const auto& all = r.cluster.former_parents();
  const auto found = std::ranges::find(all, lineage, &FormerParent::lineage);
  if (found == all.end() || found->version() > version) return;
  const uint64_t parent = found->parent_lineage();
  const uint32_t layer = found->parent_layer();
  ClusterRecord cluster = r.cluster;
  cluster.mutable_former_parents()->DeleteSubrange(static_cast<int>(found - all.begin()), 1);
  PutCluster(r, cluster);
  out.events.lines.insert(lineage);
  out.result.set_changed(true);
  Collect(r, parent, layer, Why::kOther, out);
  ReleaseFormerParent(r, lineage, version, out);  // Merges may have followed one another.
}

void ClearParent(Line& line) {
  line.clear_has_foreign_parent();
  line.clear_parent_lineage();
  line.clear_parent_layer();
  line.clear_parent_size_bytes();
  line.clear_filled();
}

void ForgetParent(Records& r, uint64_t lineage, Outcome& out) {
  r.fills.Erase(lineage);
  r.merges.Erase(lineage);
  Line line = *r.lines.Find(lineage);
  const uint64_t parent = line.parent_lineage();
  const uint32_t layer = line.parent_layer();
  ClearParent(line);
  r.lines.Put(lineage, line);
  TouchVolume(r, line.volume(), out);
  Collect(r, parent, layer, Why::kOther, out);
}

}  // namespace storpool::metadata
