#include "lib/metadata/state/volumes/move_source.h"

#include <algorithm>
#include <vector>

#include "lib/base/limits.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/restore/found_lines.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/snapshots.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// Every chain of its table has a mirror that is there, and none was recovered without its data.
bool IsIntact(const Records& r, uint64_t lineage) {
  const auto is_there = [&r](const ChainMember& m) {
    const DiskRecord* disk = r.disks.Find(m.disk());
    return m.role() == CHAIN_ROLE_SERVING && disk != nullptr && disk->disk().state() == Disk::UP &&
           disk->disk().store() == m.store();
  };
  return std::ranges::all_of(ChainsOfTable(r, r.lines.Find(lineage)->table()), [&](uint32_t chain) {
    const ChainRecord& record = *r.chains.Find(chain);
    const auto& members = LastOpened(record).members();
    return lineage >= record.config().named().recovery().lost_below() &&
           (members.empty() || std::ranges::any_of(members, is_there));
  });
}

}  // namespace

std::optional<MoveSource> SourceOfMove(const Records& r, const Volume& volume) {
  const FillRecord* fill = r.fills.Find(volume.lineage());
  if (ClusterLevel(r) < model::kCancelMoveLevel || fill == nullptr || fill->done() ||
      volume.snapshot()) {
    return std::nullopt;
  }
  Line line = *r.lines.Find(volume.lineage());
  if (fill->has_source() && SkipTo(r, fill->source().lineage(), line)) return fill->source();
  // It began at a lower level, or a restore has found it.
  if (!IsSourceOfMove(r, line.parent_lineage(), line.parent_layer())) return std::nullopt;
  MoveSource source;
  source.set_lineage(line.parent_lineage());
  source.set_template_id(r.tables.Find(r.lines.Find(source.lineage())->table())->template_id());
  source.set_left_seconds(volume.created_seconds());
  return source;
}

MoveSource LastIntactPlace(const Records& r, const Volume& volume, const MoveSource& source) {
  const std::vector<uint64_t> parents = Ancestors(r, volume.lineage());
  MoveSource last = source;
  for (auto it = std::ranges::find(parents, source.lineage()); it != parents.begin();) {
    if (!IsIntact(r, *--it)) break;
    last.set_lineage(*it);
    last.set_template_id(r.tables.Find(r.lines.Find(*it)->table())->template_id());
  }
  return last;
}

bool IsSavedByDiscard(const Records& r, const Volume& volume) {
  const std::optional<MoveSource> source = SourceOfMove(r, volume);
  const auto is_intact = [&r](uint64_t lineage) { return IsIntact(r, lineage); };
  return source && !std::ranges::all_of(LineagesRead(r, volume), is_intact) &&
         std::ranges::all_of(LineagesRead(r, source->lineage(), UINT32_MAX), is_intact);
}

// Each return adds a parent, so a long row of them is ended by a whole copy.
bool IsReturn(const Records& r, const Volume& volume, uint32_t table) {
  const std::optional<MoveSource> source = SourceOfMove(r, volume);
  return source && r.lines.Find(source->lineage())->table() == table &&
         Ancestors(r, source->lineage()).size() + 1 < kForeignParentsMax / 2;
}

bool SkipTo(const Records& r, uint64_t ancestor, Line& line) {
  if (std::ranges::count(Ancestors(r, line.lineage()), ancestor) == 0) return false;
  while (line.parent_lineage() != ancestor) {
    const Line& between = *r.lines.Find(line.parent_lineage());
    line.set_parent_lineage(between.parent_lineage());
    line.set_parent_layer(between.parent_layer());
    line.set_parent_size_bytes(std::min(line.parent_size_bytes(), between.parent_size_bytes()));
  }
  return true;
}

void KeepSource(Records& r, const Volume& volume, const MoveSource& source) {
  const Records::Pair key(source.lineage(), NewestLayer(r, source.lineage()));
  LayerRecord layer = *r.layers.Find(key);
  if (layer.snapshot() != 0 || r.forgotten.contains(key)) return;
  Volume before = volume;
  before.set_lineage(source.lineage());
  before.set_size_bytes(layer.size_bytes());
  before.set_template_id(r.templates.contains(source.template_id()) ? source.template_id() : 0);
  ClusterRecord cluster = r.cluster;
  Volume snapshot = NewSnapshot(r, before, cluster.next_volume(), "", source.left_seconds());
  if (r.names.contains(snapshot.name())) snapshot.clear_name();
  snapshot.set_transient(true);
  cluster.set_next_volume(snapshot.id() + 1);
  PutCluster(r, cluster);
  layer.set_snapshot(snapshot.id());
  r.layers.Put(key, layer);
  r.volumes.Put(snapshot.id(), snapshot);
}

}  // namespace storpool::metadata
