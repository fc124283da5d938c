#include "lib/chunkstore/state/uncertain_ranges.h"

#include <algorithm>

namespace storpool::chunkstore {

BlockRange HullOf(BlockRange a, BlockRange b) {
  if (a.count == 0 || b.count == 0) return a.count == 0 ? b : a;
  const uint32_t first = std::min(a.first, b.first);
  return {first, std::max(a.end(), b.end()) - first};
}

// Versions grow along a line of layers (I9), so no lost entry can hide a newer one. It can hide an
// inherited one.
void UncertainRanges::FailResults(const ChunkKey& chunk, BlockRange blocks,
                                  std::span<BlockResult> results) const {
  const Range* range = Find(chunk);
  for (uint32_t i = 0; range != nullptr && i < blocks.count; ++i) {
    if (range->blocks.Contains(blocks.first + i) &&
        !results[i].version.Replaces(range->up_to.Marked(false))) {
      results[i] = {BlockResult::State::kDamaged, LayerId(), Version()};
    }
  }
}

void UncertainRanges::Add(const ChunkKey& chunk, Range range) {
  Chunk& row = chunks_.Ensure(chunk, range.chain);
  row.highest = std::max(row.highest, range.up_to);
  if (const Range* old = Find(chunk)) {
    range.blocks = HullOf(range.blocks, old->blocks);
    range.up_to = std::max(range.up_to, old->up_to);
  } else {
    ++row.pending;
  }
  ranges_[chunk] = range;
}

void UncertainRanges::Restore(const UncertainRecord& record) {
  Add({LineageId(record.lineage), ChunkIndex(record.chunk)},
      {ChainId::FromRaw(record.chain),
       {record.first_block, record.block_count},
       Version::FromRaw(record.version)});
}

void UncertainRanges::Narrow(ChunkKey chunk, BlockRange blocks) {
  Range& range = ranges_.at(chunk);
  range.blocks = blocks;
  if (blocks.count > 0) return;
  --chunks_.Ensure(chunk, range.chain).pending;
  chunks_.Shrink(chunk);
  ranges_.erase(chunk);
}

void UncertainRanges::OnResynced(const ChunkKey& chunk, bool replay) {
  const Range* range = Find(chunk);
  if (range != nullptr && !(replay && range->is_new)) Narrow(chunk, {});
}

void UncertainRanges::DropChain(ChainId chain) {
  for (auto it = ranges_.begin(); it != ranges_.end();) {
    const auto& [chunk, range] = *it++;
    if (range.chain == chain) Narrow(chunk, {});
  }
}

void UncertainRanges::DropLineage(LineageId lineage) {
  auto it = ranges_.lower_bound({lineage, ChunkIndex(0)});
  while (it != ranges_.end() && it->first.lineage == lineage) Narrow((it++)->first, {});
}

}  // namespace storpool::chunkstore
