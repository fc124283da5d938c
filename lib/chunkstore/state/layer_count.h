// What the layers of a line hold in a strip, and what would go with each (design 4.8).
//
// Always holds: entries count for the layer whose they are by the line, wherever they stand.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/chunkstore/format/patch.h"
#include "lib/model/line_view.h"

namespace storpool::chunkstore {

// The blocks of a strip of a chunk that begin below a byte of the volume.
BlockMask BlocksBelow(ChunkIndex chunk, uint32_t strip, uint64_t byte);

class StripCount {
 public:
  // Data blocks only.
  struct OfLayer {
    LayerId layer;
    uint32_t stored = 0;
    uint32_t freed = 0;
  };

  StripCount(const model::LineView& line, ChunkIndex chunk) : line_(line), chunk_(chunk) {}
  // The patches of one strip, the newest layer first.
  void Add(const Patch& patch);
  // After this the next strip may come.
  std::vector<OfLayer> End();

 private:
  struct Held {
    LayerId layer;
    BlockMask any = 0;
    BlockMask data = 0;
  };
  void EndLayer();

  const model::LineView& line_;
  const ChunkIndex chunk_;
  uint32_t strip_ = 0;
  Held newer_;
  Held held_;
  std::vector<OfLayer> counts_;
};

}  // namespace storpool::chunkstore
