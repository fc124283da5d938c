// What a store says of its chunks at once, without a callback.
#include <algorithm>

#include "lib/chunkstore/chunk_store_impl.h"
#include "lib/chunkstore/state/layer_count.h"

namespace storpool::chunkstore {
namespace {

// Of one call of CountLayers.
constexpr uint64_t kCountStepsMax = 2048;

// A patch may be seen twice.
void Mark(const Patch& patch, ChunkIndex chunk, const model::LineView& line,
          LayerCounter::Marking& marking) {
  const model::LineView::Owner owner = line.OwnerOf(LayerId(patch.key.layer));
  if (owner.layer <= marking.above || owner.layer > marking.up_to) return;
  const uint32_t strip = patch.key.strip_of_chunk();
  BlockMask mask = patch.mask & BlocksBelow(chunk, strip, owner.dead_from_bytes);
  for (const uint32_t block : BlocksOf(mask)) {
    if (!marking.holes && patch.entries[block].is_hole()) mask &= ~MaskOf(block);
  }
  if (mask != 0) marking.marks[uint64_t{chunk.value()} * kStripsPerChunk + strip] |= mask;
}

// They may have changed in any layer: a backup must try to read them, and fail.
void MarkUncertain(const UncertainRanges& uncertain, const ChunkKey& key, LayerCounter* counter) {
  const UncertainRanges::Range* range = uncertain.Find(key);
  if (range == nullptr || !counter->marking.has_value()) return;
  for (uint32_t strip = range->blocks.first / kStripBlocks;
       strip * kStripBlocks < range->blocks.end(); ++strip) {
    counter->marking->marks[uint64_t{key.chunk.value()} * kStripsPerChunk + strip] |=
        MaskOf(range->blocks, strip);
  }
}

// The chance of a priority above some mark is in proportion to the chunk's data. Multiples of the
// golden ratio spread the fractions evenly, also over chunks at regular distances.
LayerCounter::Marking::Sampled SampledOf(const Chunk& chunk) {
  constexpr uint32_t kGoldenRatio = 0x9e3779b9;
  const uint32_t fraction = (chunk.name.chunk.value() + 1) * kGoldenRatio;
  const uint64_t blocks =
      std::clamp<uint64_t>(uint64_t{chunk.data_blocks} + chunk.backlog, 1, kBlocksPerChunk);
  return {static_cast<uint32_t>(blocks), (blocks << 32) / (uint64_t{fraction} + 1)};
}

// Whole strips, from counter->next_block on. False: the chunk is not at its end.
bool CountChunk(const Index& index, const Chunk& chunk, uint64_t until_step, Index::Hold& hold,
                LayerCounter* counter) {
  StripCount strip(*counter->line, chunk.name.chunk);
  const auto end_strip = [&] {
    for (const StripCount::OfLayer& found : strip.End()) {
      LayerCount& count = counter->counts[found.layer];
      count.stored_blocks += found.stored;
      count.freed_blocks += found.freed;
    }
  };
  bool stopped = false;
  const KeyRange range{PatchKey::First(StripOf(chunk.serial, counter->next_block)),
                       LastKeyOfChunk(chunk.serial)};
  counter->waits = !index.Walk(range, hold, [&](const Patch& patch) {
    const uint32_t block = patch.key.strip_of_chunk() * kStripBlocks;
    if (block != counter->next_block) {
      end_strip();
      counter->next_block = block;
      stopped = index.steps() >= until_step;
    }
    if (stopped) return false;
    if (counter->marking.has_value()) {
      Mark(patch, chunk.name.chunk, *counter->line, *counter->marking);
    } else {
      strip.Add(patch);
    }
    return true;
  });
  if (counter->waits || stopped) return false;
  end_strip();
  return true;
}

}  // namespace

BlockRange ChunkStoreImpl::Extent(const ChunkKey& key, BlockRange blocks) const {
  const Chunk* chunk = core_.index.chunks().Find(key);
  if (chunk == nullptr) return {};
  if (core_.state.uncertain().Find(key) != nullptr) return blocks;
  BlockRange extent = core_.index.Extent(*chunk, blocks);
  if (chunk->pending == 0) return extent;
  const auto chain = core_.state.chains().find(chunk->chain);
  if (chain == core_.state.chains().end()) return extent;
  for (const auto& pending : chain->second.pending) {
    const Place& place = pending.entry.place;
    const bool here = place.lineage == key.lineage && place.chunk == key.chunk;
    if (!here || pending.entry.kind == EntryKind::kEmpty || !place.blocks.Overlaps(blocks))
      continue;
    const BlockRange all = extent.count == 0 ? place.blocks : extent;
    const uint32_t first = std::max(std::min(all.first, place.blocks.first), blocks.first);
    const uint32_t end = std::min(std::max(all.end(), place.blocks.end()), blocks.end());
    extent = {first, end - first};
  }
  return extent;
}

std::vector<UncertainRange> ChunkStoreImpl::Uncertain(size_t count_max) const {
  std::vector<UncertainRange> ranges;
  for (const auto& [chunk, range] : core_.state.uncertain().all()) {
    if (ranges.size() == count_max) break;
    if (range.chain != kCopyChain) ranges.push_back({range.chain, chunk, range.blocks});
  }
  return ranges;
}

std::vector<ChunkSize> ChunkStoreImpl::ChunksAbove(ChainId chain, Version above) const {
  std::vector<ChunkSize> chunks;
  for (const ChunkKey& key : core_.index.chunks().Of(chain)) {
    const Chunk* chunk = core_.index.chunks().Find(key);
    if (chunk == nullptr || chunk->highest <= above) continue;
    chunks.push_back({key, (uint64_t{chunk->data_blocks} + chunk->backlog) * kBlockBytes});
  }
  return chunks;
}

uint64_t ChunkStoreImpl::DataBlocksOf(ChainId chain) const {
  return core_.index.chunks().DataBlocksOf(chain);
}

ChunkIndex ChunkStoreImpl::SeekData(const ChunkKey& from) const {
  constexpr int kTrimmedChunksMax = 256;  // bounds the work of one request
  const ChunkTable::Rows& rows = core_.index.chunks().rows();
  ChunkTable::Rows::Position at = rows.LowerBound(from);
  for (int skipped = 0;; ++skipped, at = rows.Next(at)) {
    const Chunk* chunk = rows.At(at);
    if (chunk == nullptr || chunk->name.lineage != from.lineage) return ChunkIndex(UINT32_MAX);
    const bool may_have_data = chunk->data_blocks > 0 || chunk->backlog > 0 || chunk->pending > 0;
    if (may_have_data || skipped == kTrimmedChunksMax) return chunk->name.chunk;
  }
}

std::optional<std::pair<ChunkKey, ChainId>> ChunkStoreImpl::NextChunk(const ChunkKey& from) const {
  const ChunkTable::Rows& rows = core_.index.chunks().rows();
  for (auto at = rows.LowerBound(from); const Chunk* chunk = rows.At(at); at = rows.Next(at)) {
    if (chunk->chain != kCopyChain) return std::pair(chunk->name, chunk->chain);
  }
  return std::nullopt;
}

void ChunkStoreImpl::CountLayers(LayerCounter* counter) const {
  counter->waits = counting_.waits();
  if (counter->waits) return;
  const Index& index = core_.index;
  for (uint64_t until_step = index.steps() + kCountStepsMax; index.steps() < until_step;
       until_step -= 2) {
    const Chunk* chunk = index.chunks().NextOfLineage({counter->lineage, counter->next});
    counter->at_end = chunk == nullptr ||
                      (counter->marking.has_value() && chunk->name.chunk >= counter->marking->end);
    if (counter->at_end) break;
    if (chunk->name.chunk != counter->next) counter->next_block = 0;
    counter->next = chunk->name.chunk;
    const uint64_t priority_min = counter->marking ? counter->marking->priority_min : 0;
    const LayerCounter::Marking::Sampled sampled = SampledOf(*chunk);
    if (sampled.priority >= priority_min &&
        std::ranges::binary_search(counter->chains, chunk->chain)) {
      MarkUncertain(core_.state.uncertain(), chunk->name, counter);
      const bool has_ended = CountChunk(index, *chunk, until_step, counting_, counter);
      if (counter->marking && priority_min != 0 && !counter->marking->marks.empty() &&
          counter->marking->marks.rbegin()->first / kStripsPerChunk == counter->next.value()) {
        counter->marking->sample[counter->next] = sampled;
      }
      if (!has_ended) break;
    }
    counter->at_end = counter->next.value() == UINT32_MAX;
    if (counter->at_end) break;
    counter->next = ChunkIndex(counter->next.value() + 1);
    counter->next_block = 0;
  }
  if (!counter->waits) counting_.Release();
}

}  // namespace storpool::chunkstore
