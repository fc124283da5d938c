#include "lib/chunkstore/overwrite_watch.h"

#include <algorithm>

namespace storpool::chunkstore {
namespace {

constexpr Duration kWatchInterval = Duration::Seconds(1);

// How many blocks from the start of the chunk any layer can read.
uint64_t ReachableBlocks(const model::Line& line, ChunkIndex chunk) {
  if (line.dropped || line.layers.empty()) return 0;
  const uint64_t size = std::ranges::max(line.layers, {}, &model::Layer::size_bytes).size_bytes;
  const uint64_t begin = uint64_t{chunk.value()} * kChunkBytes;
  return RoundUp(size - std::min(size, begin), kBlockBytes) / kBlockBytes;
}

}  // namespace

Task OverwriteWatch::Run() {
  const auto& ranges = core_.state.uncertain().all();
  const auto goes_on = [this] { return core_.ok() && !core_.closing; };
  Index::Hold hold(core_.cache);
  while (goes_on() && !ranges.empty()) {
    for (auto it = ranges.begin(); it != ranges.end() && goes_on();) {
      const ChunkKey key = it->first;
      while (goes_on() && !Narrow(key, hold)) SP_RETURN_CO(co_await core_.Await(hold));
      hold.Release();
      co_await core_.Pace(4);
      it = ranges.upper_bound(key);
    }
    timer_.StartIn(kWatchInterval);
    while (goes_on() && timer_.active()) co_await core_.Rest();
  }
  co_return core_.failure;
}

// Versions grow along the line, so a newer entry in the oldest layer settles the block for all.
bool OverwriteWatch::Narrow(ChunkKey key, Index::Hold& hold) {
  const UncertainRanges::Range* range = core_.state.uncertain().Find(key);
  const model::Line* line = core_.state.lines().Find(key.lineage);
  if (range == nullptr || line == nullptr) return true;
  const Chunk& chunk = *core_.index.chunks().Find(key);
  uint32_t first = range->blocks.first;
  const auto end = static_cast<uint32_t>(
      std::clamp<uint64_t>(ReachableBlocks(*line, key.chunk), first, range->blocks.end()));
  const auto pass_newer = [&](const Patch& patch) {
    for (uint32_t i = first % kStripBlocks; i < kStripBlocks && first < end; ++i, ++first) {
      if (!patch.Has(i) || !patch.entries[i].version().Replaces(range->up_to.Marked(false))) break;
    }
    return false;
  };
  bool complete = true;
  while (first < end && chunk.highest > range->up_to) {
    const PatchKey oldest{StripOf(chunk.serial, first), line->layers.front().id.value()};
    complete = core_.index.Walk({oldest, oldest}, hold, pass_newer);
    if (StripOf(chunk.serial, first) == oldest.strip) break;
  }
  core_.state.uncertain().Narrow(key, {first, end - first});
  return complete;
}

}  // namespace storpool::chunkstore
