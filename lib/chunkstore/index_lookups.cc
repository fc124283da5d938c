#include "lib/chunkstore/index_lookups.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

namespace storpool::chunkstore {
namespace {

// The lineage's chunks in this chain with their highest versions, the highest first.
std::vector<std::pair<Version, ChunkKey>> ChunksByLastEntry(const ChunkTable& chunks, ChainId chain,
                                                            LineageId lineage) {
  const ChunkTable::Keys& keys = chunks.Of(chain);
  std::vector<std::pair<Version, ChunkKey>> sorted;
  for (auto key = keys.lower_bound(ChunkKey{lineage, ChunkIndex()});
       key != keys.end() && key->lineage == lineage; ++key) {
    if (const Chunk* chunk = chunks.Find(*key)) sorted.emplace_back(chunk->highest, *key);
  }
  std::ranges::sort(sorted, std::greater());
  return sorted;
}

}  // namespace

void IndexLookups::FindLastLayer(ChainId chain, LineageId lineage,
                                 absl::AnyInvocable<void(LayerId)> done) {
  Start(RunFindLastLayer(chain, lineage, std::move(done)));
}

void IndexLookups::CountNewBlocks(const Place& place, absl::AnyInvocable<void(uint32_t)> done) {
  Start(RunCountNewBlocks(place, std::move(done)));
}

bool IndexLookups::busy() const { return !std::ranges::all_of(tasks_, &Task::done); }

void IndexLookups::Start(Task task) {
  while (!tasks_.empty() && tasks_.front().done()) tasks_.pop_front();
  tasks_.push_back(Run(std::move(task)));
  tasks_.back().Start();
  core_.Wake();
}

Task IndexLookups::Run(Task lookup) {
  co_await core_.Progress();
  const absl::Status status = co_await std::move(lookup);
  core_.Wake();  // Close waits while busy()
  co_return status;
}

// Layers never decrease as versions increase (I9), so the chunk that was written last gives the
// answer. Only inherited entries make it look at further ones.
Task IndexLookups::RunFindLastLayer(ChainId chain, LineageId lineage,
                                    absl::AnyInvocable<void(LayerId)> done) {
  LayerId last;
  Version written;
  const auto visit = [&](const Patch& patch) {
    if (patch.mask != 0) last = std::max(last, LayerId(patch.key.layer));
    for (const uint32_t block : BlocksOf(patch.mask)) {
      const Version version = patch.entries[block].version();
      if (version.Replaces(written)) written = version;
    }
    return true;
  };
  for (const auto& [highest, key] : ChunksByLastEntry(core_.index.chunks(), chain, lineage)) {
    if (highest <= written) break;
    if (core_.state.uncertain().Find(key) != nullptr) last = LayerId(UINT32_MAX);
    for (uint32_t strip = 0; strip < kStripsPerChunk; ++strip) {
      SP_RETURN_CO(co_await WalkStrip(key, strip, visit));
    }
  }
  if (MayAnswer()) done(last);
  co_return absl::OkStatus();
}

Task IndexLookups::RunCountNewBlocks(Place place, absl::AnyInvocable<void(uint32_t)> done) {
  const ChunkKey key{place.lineage, place.chunk};
  uint32_t count = 0;
  for (uint32_t strip = place.blocks.first / kStripBlocks;
       strip * kStripBlocks < place.blocks.end(); ++strip) {
    BlockMask missing = MaskOf(place.blocks, strip);
    const auto visit = [&](const Patch& patch) {
      if (LayerId(patch.key.layer) != place.layer) return true;
      for (const uint32_t block : BlocksOf(patch.mask & missing)) {
        if (!patch.entries[block].is_hole()) missing &= ~MaskOf(block);
      }
      return true;
    };
    SP_RETURN_CO(co_await WalkStrip(key, strip, visit));
    count += CountOf(missing);
  }
  if (MayAnswer()) done(count);
  co_return absl::OkStatus();
}

Task IndexLookups::WalkStrip(ChunkKey key, uint32_t strip, Tree::Visitor visit) {
  Index::Hold hold(core_.cache);
  while (const Chunk* chunk = core_.index.chunks().Find(key)) {
    const uint64_t at = StripOf(chunk->serial, strip * kStripBlocks);
    if (!MayAnswer() || core_.index.Walk({PatchKey::First(at), PatchKey::Last(at)}, hold, visit)) {
      break;
    }
    SP_RETURN_CO(co_await core_.Await(hold));
  }
  hold.Release();
  co_await core_.Pace(1);
  co_return core_.failure;
}

}  // namespace storpool::chunkstore
