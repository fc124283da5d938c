#include "lib/chunkstore/digester.h"

namespace storpool::chunkstore {

Task Digester::Run() {
  const ChunkTable::Rows& rows = core_.index.chunks().rows();
  bool has_summed = false;
  const Chunk* chunk = rows.At(rows.LowerBound(ChunkKey()));
  while (chunk != nullptr && core_.ok() && !core_.closing) {
    const ChunkKey key = chunk->name;
    if (!chunk->digest.is_known()) {
      has_summed = true;
      SP_RETURN_CO(co_await Sum(key, chunk->serial));
    }
    co_await core_.Pace(4);
    chunk = key < key.Next() ? rows.At(rows.LowerBound(key.Next())) : nullptr;
  }
  if (has_summed && !core_.closing) checkpointer_.Ask();
  co_return core_.failure;
}

Task Digester::Sum(ChunkKey key, uint64_t serial) {
  constexpr uint32_t kPatchesAtOnce = 128;
  ChunkTable& chunks = core_.index.chunks();
  KeyRange rest{FirstKeyOfChunk(serial), LastKeyOfChunk(serial)};
  Index::Hold hold(core_.cache);
  for (uint32_t patches = 0; core_.ok() && !core_.closing;) {
    Chunk* chunk = chunks.Change(key, serial);
    if (chunk == nullptr) break;
    if (rest.first == FirstKeyOfChunk(serial)) chunk->digest = {ChunkDigest::kUnknown};
    const bool complete = core_.index.tree().Walk(rest, hold, [&](const Patch& patch) {
      for (const uint32_t i : BlocksOf(patch.mask)) {
        chunk->digest.Count(patch.key.layer, BlockOf(patch.key, i), patch.entries[i], 1);
      }
      rest.first = patch.key.Next();
      return ++patches < kPatchesAtOnce;
    });
    chunks.set_summed_before(rest.first);
    if (!complete) {
      SP_RETURN_CO(co_await core_.Await(hold));
      continue;
    }
    const bool at_end = patches < kPatchesAtOnce;
    if (at_end) chunk->digest.bits &= ~ChunkDigest::kUnknown;
    hold.Release();
    co_await core_.Pace(uint64_t{8} * patches);
    if (at_end) break;
    patches = 0;
  }
  co_return core_.failure;
}

}  // namespace storpool::chunkstore
