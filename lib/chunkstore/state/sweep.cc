// Layers and chunks that are no more: their entries go to whose they are now, or are freed (design
// 4.8; docs/internals/disk-format.md section 3).
#include "lib/chunkstore/state/index.h"
#include "lib/chunkstore/state/layer_count.h"

namespace storpool::chunkstore {
namespace {

// Of one piece: patches that are looked at, and those that are taken away.
constexpr uint32_t kSweptMax = 512;
constexpr size_t kRetiredMax = 32;

}  // namespace

// The newest layer comes first: of a version that stands in two layers, which a checkpoint of
// format 1 can leave, the newer one has the newer place.
bool Index::SweepSome(Sweep* sweep, const model::LineView* line, Hold& hold) {
  retiring_.clear();
  const PatchKey last = LastKeyOfChunk(sweep->serial);
  PatchKey next = last.Next();
  const Chunk* chunk = chunks_.Find(sweep->chunk);
  if (line != nullptr && (chunk == nullptr || chunk->serial != sweep->serial)) {
    sweep->next = next;  // dropped: nothing may move behind the sweep that frees it
    return true;
  }
  uint32_t swept = 0;
  const bool complete = Walk({sweep->next, last, 0}, hold, [&](const Patch& patch) {
    if (patch.mask != 0 && (line == nullptr || line->OwnerOf(LayerId(patch.key.layer)).removed)) {
      retiring_.push_back(patch.key);
    }
    if (++swept < kSweptMax && retiring_.size() < kRetiredMax) return true;
    next = patch.key.Next();
    return false;
  });
  if (!complete) return false;
  for (const PatchKey key : retiring_) {
    sweep->next = key;
    if (!Retire(*sweep, key, line, hold)) return false;
  }
  sweep->next = next;
  if (line != nullptr) chunks_.Shrink(sweep->chunk);
  return true;
}

bool Index::Retire(const Sweep& sweep, PatchKey key, const model::LineView* line, Hold& hold) {
  const model::LineView::Owner owner =
      line == nullptr ? model::LineView::Owner() : line->OwnerOf(LayerId(key.layer));
  const PatchKey heir{key.strip, owner.layer.value()};
  const BlockMask alive =
      owner.layer == LayerId()
          ? 0
          : BlocksBelow(sweep.chunk.chunk, key.strip_of_chunk(), owner.dead_from_bytes);
  steps_ += 2 * tree_.runs().size();
  if (!Settle(key, hold) || (alive != 0 && !Settle(heir, hold)) || !tree_.HasRoom() ||
      !tree_.Get(key, kAllBlocks, hold, &put_)) {
    return false;
  }
  const BlockMask retired = put_.mask;
  Chunk* chunk = chunks_.Change(sweep.chunk, sweep.serial);
  if ((retired & alive) != 0) {
    if (!tree_.Get(heir, retired & alive, hold, &old_)) return false;
    put_.key = heir;
    put_.mask = retired & alive;
    put_.whole = false;
    Compare(chunk, old_, put_, Tie::kOldStays);
    if (put_.mask != 0) tree_.Put(put_);
    if (chunk != nullptr) chunks_.AskForSurvey(*chunk);
  }
  steps_ += CountOf(retired) / 8;
  for (const uint32_t block : BlocksOf(retired)) {
    const IndexEntry& entry = put_.entries[block];
    chunks_.Count(chunk, key, block, entry, -1);
    if (!entry.is_hole()) segments_.DropIndexed(entry.location());
  }
  put_.Begin(key);
  put_.whole = true;
  ++patches_retired_;
  tree_.Put(put_);
  return true;
}

}  // namespace storpool::chunkstore
