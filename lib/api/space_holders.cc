#include "lib/api/space_holders.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin.h"
#include "lib/base/size.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/merges.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::api {
namespace {

using Holder = SpaceListAnswer::Holder;
using LayerKey = metadata::State::Pair;

constexpr size_t kReadersNamedMax = 3;

uint64_t FirstCloneOf(const metadata::State& state, uint64_t lineage, uint32_t layer) {
  return std::get<2>(*state.records().clones.lower_bound({lineage, layer, 0}));
}

// The layer's snapshot, or the volume that writes it.
const Volume* ObjectOf(const metadata::State& state, uint64_t lineage, uint32_t layer) {
  const Volume* snapshot = state.FindVolume(state.FindLayer(lineage, layer)->snapshot());
  if (snapshot != nullptr) return snapshot;
  const Volume* owner = state.FindVolume(state.FindLine(lineage)->volume());
  const bool writes = owner != nullptr && !owner->snapshot() && owner->lineage() == lineage &&
                      layer == state.NewestLayer(lineage);
  return writes ? owner : nullptr;
}

// The oldest snapshot or volume from this layer on. Later ones may have their own copy.
const Volume* FirstReaderFrom(const metadata::State& state, uint64_t lineage, uint32_t layer) {
  for (; layer != 0; layer = state.NextNewer(lineage, layer)) {
    const Volume* object = ObjectOf(state, lineage, layer);
    if (object != nullptr && (!object->deleted() || object->has_trash())) return object;
  }
  return metadata::UserOfLineage(state.records(), lineage);
}

// What has grown directly out of the layer.
std::string ReadersOf(const metadata::State& state, uint64_t lineage, uint32_t layer,
                      const std::string& project) {
  const metadata::Records& r = state.records();
  std::set<const Volume*> readers;
  if (const uint32_t newer = state.NextNewer(lineage, layer); newer != 0) {
    readers.insert(FirstReaderFrom(state, lineage, newer));
  }
  for (auto it = r.clones.lower_bound({lineage, layer, 0});
       it != r.clones.lower_bound({lineage, layer + 1, 0}); ++it) {
    const uint64_t clone = std::get<2>(*it);
    readers.insert(FirstReaderFrom(state, clone, metadata::OldestLayer(r, clone)));
  }
  std::vector<std::string> names;
  for (const Volume* reader : readers) {
    if (reader != nullptr && metadata::Sees(project, *reader)) {
      names.push_back(metadata::Called(*reader));
    }
  }
  std::ranges::sort(names);
  names.resize(std::min(names.size(), kReadersNamedMax));
  if (const size_t more = readers.size() - names.size(); more > 0) {
    names.push_back(absl::StrCat(more, more == 1 ? " other" : " others"));
  }
  return absl::StrJoin(names, ", ");
}

// Those of these volumes, of their snapshots, and of all that they read.
std::set<LayerKey> LayersOf(const metadata::State& state, const std::set<uint64_t>& volumes,
                            const std::string& project) {
  std::set<LayerKey> layers;
  for (const auto& [id, volume] : state.volumes()) {
    const bool is_asked =
        volumes.contains(id) || (volume.snapshot() && volumes.contains(volume.on_volume()));
    if (!is_asked || !metadata::Owns(project, volume.project())) continue;
    uint64_t lineage = volume.lineage();
    uint32_t layer = volume.snapshot() ? volume.layer() : state.NewestLayer(lineage);
    while (state.FindLayer(lineage, layer) != nullptr && layers.emplace(lineage, layer).second) {
      layer = state.NextOlder(lineage, layer);
      if (layer != 0) continue;
      const Line& line = *state.FindLine(lineage);
      lineage = line.parent_lineage();
      layer = line.parent_layer();
    }
  }
  return layers;
}

LayerSpace SpaceOf(const metadata::Leader::Space& space, uint64_t lineage, uint32_t layer) {
  const auto found = space.layers.find({lineage, layer});
  return found == space.layers.end() ? LayerSpace() : found->second;
}

// The deleted parents that only this layer needs, down to the one that its line keeps.
uint64_t BytesOfPrivateParents(const metadata::State& state, const metadata::Leader::Space& space,
                               uint64_t lineage, uint32_t layer, const Line::Filled& kept) {
  uint64_t bytes = 0;
  while (state.NextOlder(lineage, layer) == 0 && state.FindLine(lineage)->has_foreign_parent()) {
    layer = state.FindLine(lineage)->parent_layer();
    lineage = state.FindLine(lineage)->parent_lineage();
    if (!metadata::IsOnlyForOneClone(state.records(), lineage, layer)) break;
    if (kept.parent_size_bytes() != 0 && kept.parent_lineage() == lineage) break;
    bytes += SpaceOf(space, lineage, layer).stored_bytes();
  }
  return bytes;
}

// Of a layer without clones.
uint64_t FreedWith(const metadata::State& state, const metadata::Leader::Space& space,
                   uint64_t lineage, uint32_t layer) {
  const LayerSpace own = SpaceOf(space, lineage, layer);
  const uint32_t newer = state.NextNewer(lineage, layer);
  if (newer == 0)
    return own.stored_bytes() + BytesOfPrivateParents(state, space, lineage, layer, {});
  const Line& line = *state.FindLine(lineage);
  if (!line.has_filled() || newer < line.filled().layer()) return own.freed_bytes();
  return own.freed_bytes() + BytesOfPrivateParents(state, space, lineage, layer, line.filled());
}

struct MergeAfterDeletion {
  metadata::BeginMerge merge;  // of lineage 0: there is none
  uint32_t oldest_layer = 0;
};

// Of a layer that only its one clone still needs then.
metadata::BeginMerge MergeIntoClone(const metadata::State& state, uint64_t lineage,
                                    uint32_t layer) {
  metadata::BeginMerge merge;
  const uint32_t older = state.NextOlder(lineage, layer);
  if (older == 0) merge = metadata::MergeOfPrivateParents(state.records(), lineage);
  if (merge.lineage() == 0) {
    metadata::SetBaseBeneath(state.records(), {lineage, older, layer}, *merge.mutable_merge());
  }
  merge.set_lineage(FirstCloneOf(state, lineage, layer));
  return merge;
}

// The merge that deleting the layer's snapshot makes possible, or may make worth its copy.
MergeAfterDeletion MergeAfter(const metadata::State& state, uint64_t lineage, uint32_t layer) {
  const uint32_t clones = state.Clones(lineage, layer);
  const uint32_t newer = state.NextNewer(lineage, layer), older = state.NextOlder(lineage, layer);
  if (clones == 1 && newer == 0) return {MergeIntoClone(state, lineage, layer)};
  if (clones > 0) return {};
  if (older == 0) {
    const Line& line = *state.FindLine(lineage);
    const bool drops_parent = line.has_filled() && newer >= line.filled().layer();
    if (newer == 0 || drops_parent || state.merges().contains(lineage)) return {};
    return {metadata::MergeOfPrivateParents(state.records(), lineage), newer};
  }
  const Volume* beneath = ObjectOf(state, lineage, older);
  const bool stays = beneath != nullptr && !beneath->deleted() && !beneath->transient();
  if (newer != 0 || stays || state.Clones(lineage, older) != 1) return {};
  return {MergeIntoClone(state, lineage, older)};
}

// Sets `after` if only a measurement can tell all that a deletion would free.
Holder DescribeHolder(const metadata::Leader& leader, const metadata::Leader::Space& space,
                      uint64_t lineage, uint32_t layer, const std::string& project,
                      MergeAfterDeletion& after) {
  const metadata::State& state = leader.state();
  const Volume* object = ObjectOf(state, lineage, layer);
  Holder holder;
  holder.set_stored_bytes(SpaceOf(space, lineage, layer).stored_bytes());
  const Volume* owner =
      object != nullptr ? object : metadata::UserOfLineage(state.records(), lineage);
  if (owner != nullptr && !metadata::Owns(project, owner->project())) {
    holder.set_kind("parent");
    holder.set_name(metadata::Sees(project, *owner) ? metadata::NameOf(*owner) : "");
    holder.set_note("it has another owner");
    return holder;
  }
  if (object != nullptr) holder.set_name(metadata::NameOf(*object));
  if (object == nullptr || (object->deleted() && !object->has_trash())) {
    holder.set_kind(object == nullptr ? "former data" : "deleted snapshot");
    holder.set_note(WhyLayerStays(leader, lineage, layer, project));
    return holder;
  }
  holder.set_kind(object->has_trash() ? "trash" : object->snapshot() ? "snapshot" : "volume");
  after = MergeAfter(state, lineage, layer);
  if (state.Clones(lineage, layer) == 0) {
    holder.set_freed_bytes(FreedWith(state, space, lineage, layer));
  } else {
    holder.set_note(absl::StrCat("read by ", ReadersOf(state, lineage, layer, project)));
  }
  return holder;
}

// The lineage that has taken the place of one whose only layer is deleted; 0 if there is none.
uint64_t HeirOf(const metadata::State& state, uint64_t lineage) {
  const uint32_t layer = state.NewestLayer(lineage);
  const bool is_replaced = state.NextOlder(lineage, layer) == 0 &&
                           state.Clones(lineage, layer) == 1 &&
                           metadata::IsOnlyForOneClone(state.records(), lineage, layer);
  return is_replaced ? FirstCloneOf(state, lineage, layer) : 0;
}

// An answer that waits for measurements.
struct Explanation {
  SpaceListAnswer answer;
  Done<SpaceListAnswer> done;
  size_t waits_for = 1;
  std::map<int, metadata::MergeGauge::Amounts> merges = {};  // by row: the one that frees most

  void AddMerge(int row,
                const absl::StatusOr<std::vector<metadata::MergeGauge::Amounts>>& measured) {
    if (!measured.ok()) return answer.set_missing(std::string(measured.status().message()));
    const auto worthwhile = metadata::RowWorthMerging(*measured);
    if (worthwhile.empty()) return;
    const metadata::MergeGauge::Amounts amounts = metadata::SumOf(worthwhile);
    if (amounts.freed_bytes >= merges[row].freed_bytes) merges[row] = amounts;
  }
  void EndPart() {
    if (--waits_for > 0) return;
    for (const auto& [row, amounts] : merges) {
      Holder& holder = *answer.mutable_holders(row);
      holder.set_freed_bytes(holder.freed_bytes() + amounts.freed_bytes);
      absl::StrAppend(holder.mutable_note(), holder.note().empty() ? "" : "; ",
                      "freed by a merge that copies ", FormatSize(amounts.copied_bytes));
    }
    done(std::move(answer));
  }
};

}  // namespace

std::string WhyLayerStays(const metadata::Leader& leader, uint64_t lineage, uint32_t layer,
                          const std::string& project) {
  const metadata::State& state = leader.state();
  if (state.Clones(lineage, layer) == 0) return "it is being removed";
  std::string read = absl::StrCat("read by ", ReadersOf(state, lineage, layer, project));
  if (!metadata::IsOnlyForOneClone(state.records(), lineage, layer)) return read;
  const uint64_t clone = FirstCloneOf(state, lineage, layer);
  if (metadata::IsMergeHeldUp(state.records(), clone)) return read + ", which is moving";
  if (!leader.fills().ErrorOf(clone).empty()) return read + "; its merge fails, see 'explain'";
  if (state.merges().contains(clone)) return read + "; it is being merged, see 'task list'";
  if (state.cluster_level() < model::kMergesLevel) return read;
  const auto candidate = leader.merge_planner().candidates().find(clone);
  if (candidate != leader.merge_planner().candidates().end() && candidate->second.short_disk != 0) {
    return read + "; its merge waits for free space";
  }
  if (candidate != leader.merge_planner().candidates().end() && candidate->second.lacks_mirrors) {
    return read + "; its merge waits until all mirrors are back";
  }
  return read + "; it is merged once that frees a sixth of what it copies";
}

std::string NodesAwaitedByRemoval(const metadata::State& state, uint64_t lineage) {
  const Line* line = state.FindLine(lineage);
  if (line == nullptr) return "";
  std::set<std::string> names;
  for (const uint32_t id : state.DisksOfTable(line->table())) {
    const Disk& disk = state.FindDisk(id)->disk();
    if (disk.state() != Disk::UP) names.insert(absl::StrCat("disk ", id, " of node ", disk.node()));
  }
  return absl::StrJoin(names, ", ");
}

void Admin::ExplainSpace(const SpaceListRequest& request, Done<SpaceListAnswer> done) {
  const std::string project = done.caller().project();
  if (request.names().empty() == request.project().empty()) {
    return done(metadata::InvalidParam("name either volumes or a project"));
  }
  std::set<uint64_t> volumes;
  for (const std::string& name : request.names()) {
    const absl::StatusOr<Volume> volume = state().FindVolume(name, request.snapshots());
    if (!volume.ok()) return done(volume.status());
    volumes.insert(volume->id());
  }
  if (!request.project().empty()) {
    if (metadata::FindProject(state(), request.project()) == nullptr ||
        !metadata::Owns(project, request.project())) {
      return done(metadata::NoProject(request.project()));
    }
    for (const auto& [id, volume] : state().volumes()) {
      if (volume.project() == request.project()) volumes.insert(id);
    }
  }
  std::set<uint64_t> lineages;
  for (const auto& [lineage, layer] : LayersOf(state(), volumes, project)) lineages.insert(lineage);
  metadata::Caller caller = done.caller();
  auto counted = [this, volumes, project, done = std::move(done)](
                     const absl::StatusOr<metadata::Leader::Space>& space) mutable {
    if (!space.ok()) return done(space.status());
    const auto all = std::make_shared<Explanation>(SpaceListAnswer(), std::move(done));
    all->answer.set_missing(space->missing);
    all->answer.set_generation(generation());
    for (const auto& [lineage, layer] : LayersOf(state(), volumes, project)) {
      MergeAfterDeletion after;
      const int row = all->answer.holders_size();
      *all->answer.add_holders() =
          DescribeHolder(leader_, *space, lineage, static_cast<uint32_t>(layer), project, after);
      if (state().cluster_level() < model::kMergesLevel) continue;
      while (after.merge.lineage() != 0) {
        ++all->waits_for;
        auto add = [all, row](const auto& measured) {
          all->AddMerge(row, measured);
          all->EndPart();
        };
        leader_.merge_gauge().Measure(after.merge, std::move(add), after.oldest_layer);
        after.merge.set_lineage(HeirOf(state(), after.merge.lineage()));
      }
    }
    all->answer.set_explains(true);
    all->EndPart();
  };
  leader_.AskSpace(lineages, std::move(counted), std::move(caller));
}

}  // namespace storpool::api
