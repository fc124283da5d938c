#include "lib/metadata/state/volumes/merges.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "lib/base/limits.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/move_source.h"

namespace storpool::metadata {
namespace {

// An ancestor with so many clones is an image of several guests, not only a step in a row.
constexpr size_t kClonesOfImageMin = 3;
constexpr ptrdiff_t kParentsMergedMin = kForeignParentsAtRestMax / 2;  // for depth

size_t CountClonesOfLineage(const Records& r, uint64_t lineage) {
  return static_cast<size_t>(std::distance(r.clones.lower_bound({lineage, 0, 0}),
                                           r.clones.lower_bound({lineage + 1, 0, 0})));
}

// The layer of `ancestor` that the lineage reads; 0 if it is no ancestor.
uint32_t LayerReadIn(const Records& r, uint64_t lineage, uint64_t ancestor) {
  for (const Line* line = r.lines.Find(lineage); line->has_foreign_parent();
       line = r.lines.Find(line->parent_lineage())) {
    if (line->parent_lineage() == ancestor) return line->parent_layer();
  }
  return 0;
}

// A finished fill names an ancestor for the newer layers (9.4), which a merge may have skipped.
void CorrectFilledLines(Records& r, Outcome& out) {
  for (const auto& [parent, layer, lineage] : std::set(r.clones)) {
    Line line = *r.lines.Find(lineage);
    if (!line.has_filled()) continue;
    Line::Filled& filled = *line.mutable_filled();
    if (LayerReadIn(r, lineage, filled.parent_lineage()) == filled.parent_layer()) continue;
    if (filled.parent_size_bytes() != 0) {  // A return: the line is right without the shortcut.
      const FillRecord* fill = r.fills.Find(lineage);
      if (fill != nullptr && fill->done()) r.fills.Erase(lineage);
      UnmarkFilled(r, lineage, out);
      continue;
    }
    filled.set_parent_lineage(parent);
    filled.set_parent_layer(layer);
    r.lines.Put(lineage, line);
    BumpLine(r, lineage, out);
  }
}

// The first merged parent that stays, and what those that go had noted themselves.
void NoteSkippedParents(const Records& r, const std::vector<MergedLayers>& merged, Line& line) {
  const auto before = line.skipped_parents();
  line.clear_skipped_parents();
  const auto keep = [&](const auto& all) {
    for (const Line::SkippedParent& one : all) {
      if (r.layers.contains({one.lineage(), one.layer()})) *line.add_skipped_parents() = one;
    }
  };
  keep(before);
  for (const MergedLayers& layers : merged) {
    const bool goes = IsOnlyForOneClone(r, layers.lineage, layers.up_to);
    const uint32_t stays = goes ? NextOlder(r, layers.lineage, layers.up_to) : layers.up_to;
    if (stays == 0) {
      keep(r.lines.Find(layers.lineage)->skipped_parents());
      continue;
    }
    if (stays == layers.above) return;
    Line::SkippedParent& skipped = *line.add_skipped_parents();
    skipped.set_lineage(layers.lineage);
    skipped.set_layer(stays);
    return;
  }
}

void FinishMerge(Records& r, uint64_t lineage, const ParentMerge& merge, Outcome& out) {
  const std::vector<MergedLayers> merged = LayersToMerge(r, lineage, merge);
  BumpLine(r, lineage, out);
  Line line = *r.lines.Find(lineage);
  if (merge.reason() != ParentMerge::REBASE) NoteSkippedParents(r, merged, line);
  if (merge.base_lineage() == 0) {
    r.fills.Erase(lineage);
    ClearParent(line);
  } else {
    const MergedLayers& last = merged.back();
    const uint64_t base_bytes = last.above != 0
                                    ? r.layers.Find({last.lineage, last.above})->size_bytes()
                                    : r.lines.Find(last.lineage)->parent_size_bytes();
    line.set_parent_lineage(merge.base_lineage());
    line.set_parent_layer(merge.base_layer());
    line.set_parent_size_bytes(std::min(last.visible_bytes, base_bytes));
  }
  ReplaceParent(r, line, out);
  CorrectFilledLines(r, out);
  BumpGeneration(r, out);
}

}  // namespace

std::vector<MergedLayers> LayersToMerge(const Records& r, uint64_t lineage,
                                        const ParentMerge& merge) {
  const Line* line = r.lines.Find(lineage);
  if (line == nullptr || line->dropped()) return {};
  std::vector<MergedLayers> all;
  uint64_t visible_bytes = r.layers.Find({lineage, OldestLayer(r, lineage)})->cut_bytes();
  for (; line->has_foreign_parent(); line = r.lines.Find(line->parent_lineage())) {
    visible_bytes = std::min(visible_bytes, line->parent_size_bytes());
    MergedLayers layers{line->parent_lineage(), 0, line->parent_layer(), visible_bytes};
    if (layers.lineage == merge.base_lineage()) {
      layers.above = merge.base_layer();
      if (layers.above > layers.up_to || !r.layers.contains({layers.lineage, layers.above})) {
        return {};
      }
      if (layers.above < layers.up_to) all.push_back(layers);
      return all;
    }
    all.push_back(layers);
  }
  if (merge.base_lineage() != 0) return {};
  return all;
}

void SetBaseBeneath(const Records& r, const MergedLayers& layers, ParentMerge& merge) {
  const Line& line = *r.lines.Find(layers.lineage);
  const bool is_parent = layers.above == 0 && line.has_foreign_parent();
  merge.set_base_lineage(layers.above != 0 ? layers.lineage
                         : is_parent       ? line.parent_lineage()
                                           : 0);
  merge.set_base_layer(is_parent ? line.parent_layer() : layers.above);
}

BeginMerge MergeOfPrivateParents(const Records& r, uint64_t lineage) {
  BeginMerge begin;
  for (const Line* line = r.lines.Find(lineage);
       line->has_foreign_parent() &&
       IsOnlyForOneClone(r, line->parent_lineage(), line->parent_layer());
       line = r.lines.Find(line->parent_lineage())) {
    const uint32_t older = NextOlder(r, line->parent_lineage(), line->parent_layer());
    begin.set_lineage(lineage);
    begin.mutable_merge()->set_reason(ParentMerge::SPACE);
    SetBaseBeneath(r, {line->parent_lineage(), older, line->parent_layer()},
                   *begin.mutable_merge());
    if (older != 0) break;
  }
  return begin;
}

// Of the nearer half, the ancestor with the most clones is shortened, once for all of them. It is
// put on the first ancestor, so that only differences are copied, or on an early image, which stays
// shared. It never gets a copy of one with more clones, because each of those would get another.
BeginMerge MergeForDepth(const Records& r, uint64_t lineage) {
  const std::vector<uint64_t> ancestors = Ancestors(r, lineage);
  const auto clones_of = std::bind_front(CountClonesOfLineage, std::cref(r));
  const auto middle = ancestors.begin() + std::ssize(ancestors) / 2;
  auto shared = std::ranges::max_element(ancestors.begin(), middle, {}, clones_of);
  const auto is_more_shared = [&](uint64_t one) { return clones_of(one) > clones_of(*shared); };
  while (shared + 3 < ancestors.end() && is_more_shared(shared[1])) ++shared;
  const auto far = std::min(std::max(middle, shared + kParentsMergedMin + 1), ancestors.end() - 1);
  const auto image = std::find_if(
      far, ancestors.end() - 1, [&](uint64_t one) { return clones_of(one) >= kClonesOfImageMin; });
  const uint64_t shortened = *shared;
  const uint64_t base = *std::find_if(shared + 2, image, is_more_shared);
  BeginMerge begin;
  begin.set_lineage(shortened);
  begin.mutable_merge()->set_reason(ParentMerge::DEPTH);
  begin.mutable_merge()->set_base_lineage(base);
  begin.mutable_merge()->set_base_layer(LayerReadIn(r, shortened, base));
  return begin;
}

bool IsMergeHeldUp(const Records& r, uint64_t lineage) {
  return std::ranges::any_of(r.fills.all(), [&](const auto& one) {
    const auto& [moving, fill] = one;
    if (fill.done() || moving == lineage) return !fill.done();
    // Later lineages have higher ids.
    return fill.has_source() && lineage > fill.source().lineage() &&
           LayerReadIn(r, moving, lineage) != 0;
  });
}

const Volume* UserOfLineage(const Records& r, uint64_t lineage) {
  while (const Line* line = r.lines.Find(lineage)) {
    const Volume* owner = r.volumes.Find(line->volume());
    if (owner != nullptr && owner->lineage() == lineage && !owner->snapshot()) return owner;
    for (uint32_t layer = NewestLayer(r, lineage); layer != 0;
         layer = NextOlder(r, lineage, layer)) {
      const Volume* snapshot = r.volumes.Find(r.layers.Find({lineage, layer})->snapshot());
      if (snapshot != nullptr && !snapshot->deleted()) return snapshot;
    }
    if (CountClonesOfLineage(r, lineage) == 0) break;
    lineage = std::get<2>(*r.clones.lower_bound({lineage, 0, 0}));
  }
  return nullptr;
}

const Volume* UserOfFill(const Records& r, const FillRecord& fill) {
  return fill.has_merge() ? UserOfLineage(r, fill.lineage()) : r.volumes.Find(fill.volume());
}

// Its session takes the id of no volume: the lineage may outlive its own.
void StartMerge(Records& r, uint64_t lineage, const ParentMerge& merge, Outcome& out) {
  const Line& line = *r.lines.Find(lineage);
  FillRecord fill;
  fill.set_volume(r.cluster.next_volume());
  fill.set_lineage(lineage);
  fill.set_end(static_cast<uint32_t>((line.parent_size_bytes() + kChunkBytes - 1) / kChunkBytes));
  *fill.mutable_merge() = merge;
  NoteWriter(r, lineage);
  ClusterRecord cluster = r.cluster;
  cluster.set_next_volume(fill.volume() + 1);
  PutCluster(r, cluster);
  r.merges.Put(lineage, fill);
  BumpGeneration(r, out);
}

absl::Status Apply(Records& r, const BeginMerge& c, Outcome& out) {
  if (!r.merges.contains(c.lineage()) && !LayersToMerge(r, c.lineage(), c.merge()).empty()) {
    StartMerge(r, c.lineage(), c.merge(), out);
  }
  return absl::OkStatus();
}

absl::Status ChangeMerge(Records& r, const FillChanged& change, Outcome& out) {
  const uint64_t lineage = change.merged_lineage();
  const FillRecord* known = r.merges.Find(lineage);
  if (known == nullptr || known->volume() != change.volume()) return absl::OkStatus();
  FillRecord fill = *known;
  out.result.set_changed(true);
  if (LayersToMerge(r, lineage, fill.merge()).empty()) {
    r.merges.Erase(lineage);
    BumpGeneration(r, out);
    return absl::OkStatus();
  }
  if (change.client() == 0 || IsMergeHeldUp(r, lineage)) {
    fill.set_client(0);
  } else if (change.generation() == 0) {
    if (!r.clients.contains(change.client())) return absl::OkStatus();
    fill.set_client(change.client());
    fill.set_generation(GenerationFrom(r, fill.generation() + 1));
  } else if (change.client() == fill.client() && change.generation() == fill.generation()) {
    fill.set_next(std::max(fill.next(), std::min(change.next(), fill.end())));
    fill.set_done(change.done());
  }
  if (!fill.done()) {
    r.merges.Put(lineage, fill);
    return absl::OkStatus();
  }
  r.merges.Erase(lineage);
  FinishMerge(r, lineage, fill.merge(), out);
  return absl::OkStatus();
}

void RestartMerges(Records& r) {
  for (auto [lineage, fill] : std::map(r.merges.all())) {
    fill.clear_client();
    fill.clear_next();
    r.merges.Put(lineage, std::move(fill));
  }
}

void EndFillsForDepth(Records& r) {
  for (const auto& [lineage, fill] : std::map(r.fills.all())) {
    const Volume* volume = r.volumes.Find(fill.volume());
    if (!fill.done() && volume != nullptr && !SourceOfMove(r, *volume) &&
        Ancestors(r, lineage).size() >= kForeignParentsMax / 2) {
      r.fills.Erase(lineage);
    }
  }
}

}  // namespace storpool::metadata
