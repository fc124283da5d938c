#include "lib/metadata/state/volumes/line_changes.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/chains/chain_tables.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

std::string SectionOf(uint64_t lineage) { return absl::StrCat("line/", lineage); }

}  // namespace

uint32_t BumpLine(Records& r, uint64_t lineage, Outcome& out) {
  Line line = *r.lines.Find(lineage);
  line.set_version(line.version() + 1);
  r.lines.Put(lineage, line);
  out.events.lines.insert(lineage);
  out.events.sections.insert(SectionOf(lineage));
  return line.version();
}

void NewLine(Records& r, Line line, uint64_t size_bytes, Outcome& out) {
  const uint64_t lineage = line.lineage();
  line.set_version(1);
  r.lines.Put(lineage, std::move(line));
  LayerRecord first;
  first.set_size_bytes(size_bytes);
  first.set_cut_bytes(size_bytes);
  first.set_changed(1);
  r.layers.Put({lineage, 1}, first);
  out.events.lines.insert(lineage);
  out.events.sections.insert(SectionOf(lineage));
}

// Another lineage of the volume begins, with nothing of its own yet.
void BeginLine(Records& r, Line line, Volume& volume, Outcome& out) {
  ClusterRecord cluster = r.cluster;
  line.set_volume(volume.id());
  line.set_lineage(cluster.next_lineage());
  volume.set_lineage(cluster.next_lineage());
  cluster.set_next_lineage(cluster.next_lineage() + 1);
  PutCluster(r, cluster);
  NewLine(r, std::move(line), volume.size_bytes(), out);
}

void EraseLine(Records& r, uint64_t lineage, Outcome& out) {
  SP_CHECK(!r.drops.contains(lineage));  // no disk has yet to apply the deletion
  const uint32_t table = r.lines.Find(lineage)->table();
  r.lines.Erase(lineage);
  // In a lost range an absent line is unknown, not deleted, so the deletion needs a record.
  if (IsLost(r, lineage)) r.lost_lines.Put(lineage, DeletedLine(lineage));
  out.events.sections.insert(SectionOf(lineage));
  EraseTableIfUnused(r, table, out);
}

absl::Status SetParent(const Records& r, Line& line, const Volume& parent) {
  if (Ancestors(r, parent.lineage()).size() + 1 > kForeignParentsMax) {
    if (ClusterLevel(r) >= model::kMergesLevel) {
      return Because(reasons::kAwaitsMerge,
                     BusyForNow(absl::StrCat(NameOf(parent), " has ", kForeignParentsMax,
                                             " parents in a row, and waits until some are merged; "
                                             "see 'task list' and 'explain'")));
    }
    return Busy(absl::StrCat(NameOf(parent), " is a clone of a clone, ", kForeignParentsMax,
                             " in a row; rebase it to base first, and wait for task list"));
  }
  line.set_has_foreign_parent(true);
  line.set_parent_lineage(parent.lineage());
  line.set_parent_layer(parent.layer());
  line.set_parent_size_bytes(parent.size_bytes());
  return absl::OkStatus();
}

// From the foreign parent of its line, which is there.
void StartFill(Records& r, const Volume& volume) {
  const Line& line = *r.lines.Find(volume.lineage());
  NoteWriter(r, volume.lineage());
  FillRecord fill;
  if (const FillRecord* before = r.fills.Find(line.lineage()); before && before->has_source()) {
    *fill.mutable_source() = before->source();
    fill.set_returns(before->returns());
  }
  fill.set_volume(volume.id());
  fill.set_lineage(line.lineage());
  fill.set_end(static_cast<uint32_t>(
      (std::min(line.parent_size_bytes(), volume.size_bytes()) + kChunkBytes - 1) / kChunkBytes));
  r.fills.Put(line.lineage(), fill);
}

bool HasLostVolume(const Records& r, const FillRecord& fill) {
  return !r.volumes.contains(fill.volume());
}

void UnmarkFilled(Records& r, uint64_t lineage, Outcome& out) {
  Line line = *r.lines.Find(lineage);
  if (!line.has_filled()) return;
  line.clear_filled();
  r.lines.Put(lineage, std::move(line));
  BumpLine(r, lineage, out);
}

void FillIfFarFromBase(Records& r, const Volume& volume) {
  // Half of the row is left for the clones that are made while this one copies.
  if (ClusterLevel(r) >= model::kContainersLevel && ClusterLevel(r) < model::kMergesLevel &&
      Ancestors(r, volume.lineage()).size() >= kForeignParentsMax / 2) {
    StartFill(r, volume);
  }
}

absl::Status CheckRoomForLayer(const Records& r, const Volume& volume) {
  const uint64_t lineage = volume.lineage();
  if (r.operations_of.contains(lineage)) {
    return BusyWithOperation(r, volume);
  }
  const auto behind = r.behind.lower_bound({volume.id(), 0});
  if (behind != r.behind.end() && behind->first == volume.id()) {
    const std::string remedy = r.targets_served.contains(*behind)
                                   ? "withdraw the volume's exports with 'iscsi config unexport'"
                                   : absl::StrCat("run 'detach ", Called(volume), " client ",
                                                  behind->second, " force yes'");
    return BusyForNow(absl::StrCat(
        "client ", behind->second, " has not applied the last change of volume ", NameOf(volume),
        " yet; try again, or if the client is down, start it or ", remedy));
  }
  if (NewestLayer(r, lineage) < kLayersMax) return absl::OkStatus();
  const auto count = [lineage](const auto& all) {
    return std::distance(all.lower_bound({lineage, 0}), all.lower_bound({lineage + 1, 0}));
  };
  if (count(r.layers.all()) + count(r.removed.all()) < static_cast<int64_t>(kLayersMax)) {
    return absl::OkStatus();
  }
  return Busy(absl::StrCat("volume ", NameOf(volume), " has ", kLayersMax,
                           " snapshots, including those being deleted; delete some first"));
}

uint32_t AddLayer(Records& r, const Volume& volume, uint64_t size_bytes, Outcome& out) {
  const uint64_t lineage = volume.lineage();
  const uint32_t layer = std::max(NewestLayer(r, lineage), r.cluster.layers_above()) + 1;
  LayerRecord record;
  record.set_size_bytes(size_bytes);
  record.set_cut_bytes(size_bytes);
  record.set_changed(BumpLine(r, lineage, out));
  r.layers.Put({lineage, layer}, record);
  return layer;
}

}  // namespace storpool::metadata
