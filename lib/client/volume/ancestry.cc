#include "lib/client/volume/ancestry.h"

#include <algorithm>

namespace storpool::client {
namespace {

const model::Layer* FindLayer(const model::Line& line, LayerId id) {
  const auto it = std::lower_bound(line.layers.begin(), line.layers.end(), id,
                                   [](const model::Layer& l, LayerId want) { return l.id < want; });
  return it != line.layers.end() && it->id == id ? &*it : nullptr;
}

Ancestry Follow(const directory::Directory& directory, LineageId lineage, LayerId layer,
                const MergeBase* merge) {
  Ancestry out;
  uint64_t visible_bytes = kVolumeBytesMax;
  size_t lines_max = kForeignParentsMax + 1;
  while (true) {
    const model::Line* line = directory.FindLine(lineage);
    if (line == nullptr) {
      out.unknown_line = lineage;
      return out;
    }
    const bool own = out.lines.empty();
    const model::Layer* read = line->layers.empty()        ? nullptr
                               : own && merge != nullptr   ? &line->layers.front()
                               : own && layer == LayerId() ? &line->newest()
                                                           : FindLayer(*line, layer);
    if (line->dropped || read == nullptr) {
      out.gone = lineage;
      return out;
    }
    const uint32_t chains = directory.ChainsOf(line->table);
    if (chains == 0) {
      out.unknown_table = line->table;
      return out;
    }
    if (own) visible_bytes = read->size_bytes;
    const bool has_parent = line->foreign_parent.has_value();
    out.lines.push_back(
        {lineage, line->table, line->version, read->id, visible_bytes, chains, has_parent});
    const bool is_above_base =
        merge != nullptr && merge->lineage == lineage && merge->layer < read->id;
    if (const model::Layer* base = is_above_base ? FindLayer(*line, merge->layer) : nullptr) {
      out.lines.back().has_parent = true;
      visible_bytes = std::min(visible_bytes, base->size_bytes);
      layer = base->id;
      ++lines_max;
      continue;
    }
    if (!has_parent || out.lines.size() >= lines_max) return out;
    const bool is_filled =
        merge == nullptr && line->filled_from != LayerId() && read->id >= line->filled_from;
    const model::ForeignParent& parent =
        is_filled ? line->parent_after_fill : *line->foreign_parent;
    visible_bytes = std::min(visible_bytes, parent.size_bytes);
    lineage = parent.lineage;
    layer = parent.layer;
  }
}

}  // namespace

// One that is not known yet may be another.
bool Ancestry::HasParentOf(const Ancestry& other) const {
  if (lines.size() > 1 && other.lines.size() > 1) {
    const Ancestor &a = lines[1], &b = other.lines[1];
    return a.lineage == b.lineage && a.layer == b.layer && a.size_bytes == b.size_bytes;
  }
  return !lines.front().has_parent && !other.lines.front().has_parent;
}

Ancestry AncestryOf(const directory::Directory& directory, LineageId lineage, LayerId layer) {
  return Follow(directory, lineage, layer, /*merge=*/nullptr);
}

Ancestry AncestryOfMerge(const directory::Directory& directory, LineageId lineage, MergeBase base) {
  return Follow(directory, lineage, LayerId(), &base);
}

}  // namespace storpool::client
