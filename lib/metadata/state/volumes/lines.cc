#include "lib/metadata/state/volumes/lines.h"

#include <algorithm>
#include <set>
#include <tuple>

namespace storpool::metadata {
namespace {

void AddTo(Line& line, uint32_t id, const LayerRecord& record) {
  Layer& layer = *line.add_layers();
  layer.set_id(id);
  layer.set_size_bytes(record.size_bytes());
  layer.set_cut_bytes(record.cut_bytes());
  layer.set_sealed(record.sealed());
  layer.set_changed(record.changed());
}

}  // namespace

Line WholeLine(const Records& r, uint64_t lineage, uint32_t known) {
  Line line = *r.lines.Find(lineage);
  const uint32_t since = known < line.since() ? 0 : known;
  line.set_since(since);
  line.clear_skipped_parents();
  if (since == 0) {
    auto it = r.layers.all().lower_bound({lineage, 0});
    for (; it != r.layers.all().end() && it->first.first == lineage; ++it) {
      AddTo(line, static_cast<uint32_t>(it->first.second), it->second);
    }
  } else {
    std::set<uint32_t> newer;
    auto it = r.layer_changes.lower_bound({lineage, since + 1, 0});
    for (; it != r.layer_changes.end() && std::get<0>(*it) == lineage; ++it) {
      newer.insert(std::get<2>(*it));
    }
    for (uint32_t layer : newer) AddTo(line, layer, *r.layers.Find({lineage, layer}));
  }
  auto removed = r.removed.all().lower_bound({lineage, 0});
  for (; removed != r.removed.all().end() && removed->first.first == lineage; ++removed) {
    *line.add_removed() = removed->second.removed();
  }
  return line;
}

bool IsLost(const Records& r, uint64_t lineage) {
  return std::ranges::any_of(r.cluster.lost_lineages(), [&](const LineageRange& range) {
    return range.first() <= lineage && lineage < range.end();
  });
}

bool IsDeleted(const Records& r, uint64_t lineage) {
  const Line* line = r.lines.contains(lineage) ? r.lines.Find(lineage) : r.lost_lines.Find(lineage);
  if (line != nullptr) return line->dropped();
  return lineage < r.cluster.next_lineage() && !IsLost(r, lineage);
}

Line DeletedLine(uint64_t lineage) {
  Line line;
  line.set_lineage(lineage);
  line.set_dropped(true);
  line.set_version(UINT32_MAX);
  return line;
}

uint32_t NewestLayer(const Records& r, uint64_t lineage) {
  auto it = r.layers.all().lower_bound({lineage + 1, 0});
  if (it == r.layers.all().begin()) return 0;
  --it;
  return it->first.first == lineage ? static_cast<uint32_t>(it->first.second) : 0;
}

uint32_t OldestLayer(const Records& r, uint64_t lineage) {
  const auto it = r.layers.all().lower_bound({lineage, 0});
  if (it == r.layers.all().end() || it->first.first != lineage) return 0;
  return static_cast<uint32_t>(it->first.second);
}

uint32_t NextNewer(const Records& r, uint64_t lineage, uint32_t layer) {
  const auto it = r.layers.all().upper_bound({lineage, layer});
  if (it == r.layers.all().end() || it->first.first != lineage) return 0;
  return static_cast<uint32_t>(it->first.second);
}

uint32_t NextOlder(const Records& r, uint64_t lineage, uint32_t layer) {
  auto it = r.layers.all().lower_bound({lineage, layer});
  if (it == r.layers.all().begin()) return 0;
  --it;
  return it->first.first == lineage ? static_cast<uint32_t>(it->first.second) : 0;
}

bool HasWork(const Records& r, uint64_t lineage) {
  if (r.operations_of.contains(lineage)) return true;
  if (std::ranges::count(r.cluster.former_parents(), lineage, &FormerParent::lineage) > 0)
    return true;
  const auto it = r.removed.all().lower_bound({lineage, 0});
  return it != r.removed.all().end() && it->first.first == lineage;
}

uint32_t Clones(const Records& r, uint64_t lineage, uint32_t layer) {
  uint32_t count = 0;
  auto it = r.clones.lower_bound({lineage, layer, 0});
  for (; it != r.clones.end() && std::get<0>(*it) == lineage && std::get<1>(*it) == layer; ++it) {
    ++count;
  }
  return count;
}

std::vector<uint64_t> Ancestors(const Records& r, uint64_t lineage) {
  std::vector<uint64_t> result;
  const Line* line = r.lines.Find(lineage);
  while (line != nullptr && line->has_foreign_parent()) {
    result.push_back(line->parent_lineage());
    line = r.lines.Find(line->parent_lineage());
  }
  return result;
}

std::vector<uint64_t> LineagesRead(const Records& r, uint64_t lineage, uint32_t layer) {
  std::vector<uint64_t> lineages;
  while (const Line* line = r.lines.Find(lineage)) {
    lineages.push_back(lineage);
    const bool is_filled = line->has_filled() && layer >= line->filled().layer();
    if (!line->has_foreign_parent() || (is_filled && line->filled().parent_size_bytes() == 0)) {
      break;
    }
    lineage = is_filled ? line->filled().parent_lineage() : line->parent_lineage();
    layer = is_filled ? line->filled().parent_layer() : line->parent_layer();
  }
  return lineages;
}

std::vector<uint64_t> LineagesRead(const Records& r, const Volume& volume) {
  return LineagesRead(r, volume.lineage(), volume.snapshot() ? volume.layer() : UINT32_MAX);
}

std::vector<uint32_t> TablesRead(const Records& r, const Volume& volume) {
  std::vector<uint32_t> tables;
  for (const uint64_t lineage : LineagesRead(r, volume)) {
    const uint32_t table = r.lines.Find(lineage)->table();
    if (std::ranges::count(tables, table) == 0) tables.push_back(table);
  }
  return tables;
}

bool IsAncestor(const Records& r, const Volume& snapshot, const Volume& volume) {
  uint64_t lineage = volume.lineage();
  uint64_t layer = NewestLayer(r, lineage);
  while (lineage != snapshot.lineage()) {
    const Line* line = r.lines.Find(lineage);
    if (line == nullptr || !line->has_foreign_parent()) return false;
    lineage = line->parent_lineage();
    layer = line->parent_layer();
  }
  return snapshot.layer() <= layer;
}

}  // namespace storpool::metadata
