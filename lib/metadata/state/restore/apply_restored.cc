// After a restore from a backup (R22): what nodes know better is taken over, before anything is
// decided or told. Below level 4 each reported line is merged at once, by the functions here. From
// level 4 on reports are collected, and taken over together (found_lines.h, found_chains.h).
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/restore/found_chains.h"
#include "lib/metadata/state/restore/found_lines.h"
#include "lib/metadata/state/restore/jumps.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// It was deleted after the backup: it is in deletion, nobody has it attached, no template begins
// with it.
void ForgetSnapshot(Records& r, uint64_t id, Outcome& out) {
  ReleaseDeleted(r, id, out);
  Volume snapshot = *r.volumes.Find(id);
  snapshot.set_deleted(true);
  r.volumes.Put(snapshot.id(), snapshot);
}

// Some disks have handed the layer over or freed it, and a member that was away may still have it:
// all are told again, or its entries would be nobody's there.
void TakeRemoved(Records& r, uint64_t lineage, const RemovedLayer& found, uint32_t version,
                 Outcome& out) {
  const Records::Pair key(lineage, found.layer());
  RemovedRecord record;
  if (const RemovedRecord* before = r.removed.Find(key)) record = *before;
  if (const LayerRecord* layer = r.layers.Find(key)) {
    // One that the backup lists goes when it is deleted again. Not if it was freed: what is left of
    // it on some disk must never get into the layer above.
    const bool listed = layer->snapshot() != 0 || Clones(r, lineage, found.layer()) != 0;
    if (listed && found.into() != 0) return;
    record.set_snapshot(layer->snapshot());
    if (layer->snapshot() != 0) ForgetSnapshot(r, layer->snapshot(), out);
    r.layers.Erase({lineage, found.layer()});
  }
  *record.mutable_removed() = found;
  record.mutable_removed()->set_changed(version);
  r.removed.Put(key, record);
}

// A chain goes on with what it has of the lineage, and a member that is resynced must know the line
// before it can take a chunk of it.
void TakeLost(Records& r, const Line& found) {
  if (!IsLost(r, found.lineage()) || found.dropped() || found.since() != 0) return;
  const Line* known = r.lost_lines.Find(found.lineage());
  if (known == nullptr || known->version() < found.version()) {
    r.lost_lines.Put(found.lineage(), found);
  }
}

// A line was durable on every serving member before anybody wrote its newest layer (S6), so the
// newest one that any node has leads to all data. Layers that the backup does not know are taken
// over without the names of their snapshots; one that it alone knows stays.
void TakeFound(Records& r, const Line& found, Outcome& out) {
  const Line* known = r.lines.Find(found.lineage());
  if (known == nullptr) return TakeLost(r, found);
  if (known->dropped() || found.dropped() || found.layers().empty()) return;
  // Nothing else changes a line meanwhile (CheckRestored), so it stands where it was restored, or
  // where another node's line has put it.
  const uint32_t version = found.version() + kLineVersionJump;
  if (found.since() != 0 || version <= known->since()) return;
  Line line = *known;
  line.set_version(version);
  line.set_since(version);
  r.lines.Put(found.lineage(), line);
  for (const Layer& layer : found.layers()) {
    if (r.removed.contains({found.lineage(), layer.id()})) continue;  // it never comes back
    LayerRecord record;
    if (const LayerRecord* before = r.layers.Find({found.lineage(), layer.id()})) record = *before;
    record.set_size_bytes(layer.size_bytes());
    record.set_cut_bytes(layer.cut_bytes());
    record.set_sealed(layer.sealed());
    record.set_changed(version);
    r.layers.Put({found.lineage(), layer.id()}, record);
  }
  for (const RemovedLayer& removed : found.removed()) {
    TakeRemoved(r, found.lineage(), removed, version, out);
  }
  if (line.has_foreign_parent() && !found.has_foreign_parent()) {
    ForgetParent(r, found.lineage(), out);
  }
  const Volume* owner = r.volumes.Find(line.volume());
  if (owner == nullptr || owner->snapshot() || owner->lineage() != found.lineage()) return;
  Volume volume = *owner;
  const uint32_t newest = NewestLayer(r, found.lineage());
  volume.set_size_bytes(r.layers.Find({found.lineage(), newest})->size_bytes());
  r.volumes.Put(volume.id(), volume);
}

// It joined after the restored state, and may have the only copy of something.
void AwaitFoundNode(Records& r, Node node) {
  if (r.nodes.contains(node.id())) return;
  node.set_up(false);
  r.nodes.Put(node.id(), node);
  ClusterRecord cluster = r.cluster;
  cluster.add_restore_waits_for(node.id());
  PutCluster(r, cluster);
}

// Without a record it would count as a new disk when it returns, and lose its content (5.5g).
void TakeFoundDisk(Records& r, const Disk& disk, Outcome& out) {
  if (r.disks.contains(disk.id()) || !r.nodes.contains(disk.node())) return;
  DiskRecord record;
  *record.mutable_disk() = disk;
  record.mutable_disk()->set_state(Disk::DOWN);
  record.mutable_disk()->set_state_reason("it has not registered since metadata was restored");
  record.mutable_disk()->clear_state_cause();
  r.disks.Put(disk.id(), record);
  Touch(r, "disks", out);
}

}  // namespace

absl::Status Apply(Records& r, const LinesFound& c, Outcome& out) {
  if (!r.cluster.restoring()) return absl::OkStatus();
  for (const Line& line : c.lines()) {
    if (ClusterLevel(r) < model::kRecoveryLevel) {
      TakeFound(r, line, out);
    } else if (IsNewerLine(r, line)) {
      r.lost_lines.Put(line.lineage(), line);
    }
  }
  if (c.copies_checked() && !r.cluster.copies_checked()) {
    ClusterRecord cluster = r.cluster;
    cluster.set_copies_checked(true);
    PutCluster(r, cluster);
  }
  if (!c.more()) NoLongerAwait(r, c.node(), out);
  out.result.set_changed(true);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const RecordsFound& c, Outcome& out) {
  if (!r.cluster.restoring()) return absl::OkStatus();
  for (const Node& node : c.nodes()) AwaitFoundNode(r, node);
  for (const Disk& disk : c.disks()) TakeFoundDisk(r, disk, out);
  for (const Table& table : c.tables()) r.found_tables.Put(table.id(), table);
  for (const NamedConfig& config : c.configs()) TakeFoundConfig(r, config, out);
  for (const ForgottenRecord& found : c.volumes()) {
    r.forgotten.Put({found.volume().lineage(), found.volume().layer()}, found);
  }
  out.result.set_changed(true);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
