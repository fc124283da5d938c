#include "lib/chunkstore/state/layer_count.h"

#include <utility>

namespace storpool::chunkstore {

BlockMask BlocksBelow(ChunkIndex chunk, uint32_t strip, uint64_t byte) {
  const uint64_t begin =
      uint64_t{chunk.value()} * kChunkBytes + uint64_t{strip} * kStripBlocks * kBlockBytes;
  return byte <= begin ? 0 : MaskBelow((byte - begin - 1) / kBlockBytes + 1);
}

void StripCount::Add(const Patch& patch) {
  const model::LineView::Owner owner = line_.OwnerOf(LayerId(patch.key.layer));
  if (owner.layer == LayerId() || patch.mask == 0) return;
  strip_ = patch.key.strip_of_chunk();
  if (owner.layer != held_.layer) {
    EndLayer();
    newer_ = std::exchange(held_, {.layer = owner.layer});
  }
  const BlockMask added =
      patch.mask & BlocksBelow(chunk_, strip_, owner.dead_from_bytes) & ~held_.any;
  held_.any |= added;
  for (const uint32_t block : BlocksOf(added)) {
    if (!patch.entries[block].is_hole()) held_.data |= MaskOf(block);
  }
}

void StripCount::EndLayer() {
  if (held_.layer == LayerId()) return;
  const LayerId above = line_.Above(held_.layer);
  BlockMask covered = kAllBlocks;
  if (above != LayerId()) {
    covered =
        ~BlocksBelow(chunk_, strip_, line_.CutOf(above)) | (newer_.layer == above ? newer_.any : 0);
  }
  counts_.push_back({held_.layer, CountOf(held_.data), CountOf(held_.data & covered)});
}

std::vector<StripCount::OfLayer> StripCount::End() {
  EndLayer();
  newer_ = held_ = {};
  return std::exchange(counts_, {});
}

}  // namespace storpool::chunkstore
