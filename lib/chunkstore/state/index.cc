#include "lib/chunkstore/state/index.h"

#include <algorithm>
#include <bit>

#include "lib/base/check.h"

namespace storpool::chunkstore {
namespace {

// Extent gives up after so many patches.
constexpr uint32_t kExtentPatchesMax = 1024;

ChunkKey ChunkOf(const BacklogRow& row) { return {LineageId(row.lineage), ChunkIndex(row.chunk)}; }

void Overlay(const BacklogRow& row, BlockMask wanted, Patch& patch) {
  for (const uint32_t block : BlocksOf(row.mask & wanted)) {
    if (!patch.Has(block) || !patch.entries[block].version().Replaces(row.entry.version())) {
      patch.entries[block] = row.entry;
    }
  }
  patch.mask |= row.mask;
}

}  // namespace

uint64_t Index::memory_bytes() const {
  return chunks_.memory_bytes() + tree_.memory_bytes() + backlog_.memory_bytes();
}

void Index::PutData(Chunk& chunk, LayerId layer, BlockRange range, Version version,
                    uint64_t location, std::span<const uint32_t> crcs) {
  chunk.highest = std::max(chunk.highest, version);
  range.count < kStripBlocks ? chunks_.CountSmallWrite(chunk) : chunks_.CountLargeChange(chunk);
  for (uint32_t i = 0; i < range.count;) {
    put_.Begin({StripOf(chunk.serial, range.first + i), layer.value()});
    do {
      put_.Set((range.first + i) % kStripBlocks,
               IndexEntry::Make(version, location + uint64_t{i} * kUnitsPerBlock, crcs[i]));
    } while (++i < range.count && (range.first + i) % kStripBlocks != 0);
    Put(chunk, put_);
  }
}

void Index::PutHole(Chunk& chunk, LayerId layer, BlockRange range, Version version) {
  chunk.highest = std::max(chunk.highest, version);
  chunks_.CountLargeChange(chunk);
  const IndexEntry hole = IndexEntry::Make(version, IndexEntry::kHole, 0);
  for (uint32_t strip = range.first / kStripBlocks; strip * kStripBlocks < range.end(); ++strip) {
    put_.Begin({StripOf(chunk.serial, strip * kStripBlocks), layer.value()});
    for (const uint32_t block : BlocksOf(MaskOf(range, strip))) put_.Set(block, hole);
    Put(chunk, put_);
  }
}

void Index::PutPage(const PageRecord& record, std::span<const IndexEntry> entries) {
  Chunk& chunk = chunks_.Ensure({LineageId(record.lineage), ChunkIndex(record.chunk)},
                                ChainId::FromRaw(record.chain));
  const bool uniform = (record.flags & PageRecord::kUniformHole) != 0;
  size_t next = 0;
  uint32_t first = record.run * kPageRecordBlocks;
  for (const BlockMask mask : record.bitmap) {
    put_.Begin({StripOf(chunk.serial, first), record.layer});
    for (const uint32_t block : BlocksOf(mask)) {
      put_.Set(block, entries[uniform ? 0 : next++]);
      chunk.highest = std::max(chunk.highest, put_.entries[block].version());
    }
    if (mask != 0) Put(chunk, put_);
    first += kStripBlocks;
  }
}

void Index::Put(Chunk& chunk, Patch& patch) {
  const bool is_gathered = gathers_ && std::has_single_bit(patch.mask) &&
                           !patch.entries[*BlocksOf(patch.mask)].is_hole();
  const bool known = !is_gathered && tree_.HasRoom() && Settle(patch.key, cached_) &&
                     tree_.Get(patch.key, patch.mask, cached_, &old_);
  cached_.Release();
  if (known) {
    Compare(&chunk, old_, patch, Tie::kNewWins);
    if (patch.mask != 0) tree_.Put(patch);
    return;
  }
  BacklogRow row{patch.key.strip,
                 chunk.name.lineage.value(),
                 chunk.name.chunk.value(),
                 patch.key.layer,
                 0,
                 {}};
  if (patch.entries[*BlocksOf(patch.mask)].is_hole() && patch.ShortestForm() == PatchForm::kSame) {
    row.mask = patch.mask;
    row.entry = patch.entries[*BlocksOf(patch.mask)];
    return Queue(&chunk, row);
  }
  for (const uint32_t block : BlocksOf(patch.mask)) {
    row.mask = MaskOf(block);
    row.entry = patch.entries[block];
    Queue(&chunk, row);
  }
}

void Index::RestoreBacklog(const BacklogRow& row) {
  Queue(chunks_.Change(ChunkOf(row), SerialOf(row.strip)), row);
}

void Index::Queue(Chunk* chunk, const BacklogRow& row) {
  const Waiting waiting{row, ++arrivals_};
  backlog_.Insert(backlog_.LowerBound(waiting.key()), waiting);
  if (chunk != nullptr) ++chunk->backlog;
  if (row.entry.is_hole()) return;
  segments_.AddHeld(row.entry.location(), 1);
  ++backlog_blocks_;
}

void Index::Compare(Chunk* chunk, const Patch& old, Patch& patch, Tie tie) {
  steps_ += 1 + CountOf(patch.mask) / 8;
  for (const uint32_t block : BlocksOf(patch.mask)) {
    const IndexEntry& entry = patch.entries[block];
    const IndexEntry* before = old.Has(block) ? &old.entries[block] : nullptr;
    if (before != nullptr && (before->version().Replaces(entry.version()) || *before == entry ||
                              (before->version() == entry.version() && tie == Tie::kOldStays))) {
      patch.mask &= ~MaskOf(block);
      continue;
    }
    chunks_.Count(chunk, patch.key, block, entry, 1);
    if (!entry.is_hole()) segments_.AddIndexed(entry.location());
    if (before == nullptr) continue;
    chunks_.Count(chunk, patch.key, block, *before, -1);
    if (!before->is_hole()) segments_.DropIndexed(before->location());
  }
}

bool Index::Settle(PatchKey key, Hold& hold) {
  if (backlog_.empty()) return true;
  Backlog::Position at = backlog_.LowerBound({key});
  const auto waits = [&](Backlog::Position p) {
    return backlog_.At(p) != nullptr && backlog_.At(p)->key().patch == key;
  };
  BlockMask wanted = 0;
  for (Backlog::Position p = at; waits(p); p = backlog_.Next(p)) wanted |= backlog_.At(p)->row.mask;
  if (wanted == 0) return true;
  steps_ += 1 + tree_.runs().size();
  if (!tree_.HasRoom() || !tree_.Get(key, wanted, hold, &settled_)) return false;
  Chunk* chunk = chunks_.Change(ChunkOf(backlog_.At(at)->row), SerialOf(key.strip));
  BlockMask changed = 0;
  for (; waits(at); at = backlog_.LowerBound({key})) {
    const BacklogRow row = backlog_.At(at)->row;
    backlog_.Erase(at);
    one_.Begin(key);
    for (const uint32_t block : BlocksOf(row.mask)) one_.Set(block, row.entry);
    Compare(chunk, settled_, one_, Tie::kNewWins);
    for (const uint32_t block : BlocksOf(one_.mask)) settled_.Set(block, row.entry);
    changed |= one_.mask;
    ++rows_settled_;
    if (chunk != nullptr) --chunk->backlog;
    if (row.entry.is_hole()) continue;
    segments_.DropHeld(row.entry.location(), 1);
    --backlog_blocks_;
  }
  settled_.mask = changed;
  settled_.whole = false;
  if (changed != 0) tree_.Put(settled_);
  return true;
}

bool Index::Move(Patch& moved, std::optional<uint64_t> distance, Hold& hold) {
  steps_ += 1 + tree_.runs().size();
  if (!Settle(moved.key, hold) || !tree_.HasRoom() ||
      !tree_.Get(moved.key, moved.mask, hold, &old_)) {
    return false;
  }
  for (const uint32_t block : BlocksOf(moved.mask)) {
    const IndexEntry& old = old_.entries[block];
    // A vote between mirrors replaces a block without changing its version (4.16).
    if (!old_.Has(block) || old.is_hole() || old.version() != moved.entries[block].version() ||
        old.crc() != moved.entries[block].crc() ||
        (distance && old.location() + *distance != moved.entries[block].location())) {
      moved.mask &= ~MaskOf(block);
    }
  }
  Compare(nullptr, old_, moved, Tie::kNewWins);  // the chunk has as much as before
  if (moved.mask != 0) tree_.Put(moved);
  return true;
}

// What waits in the backlog replaces the new location when it is settled, as it would have the old.
bool Index::Relocate(const Patch& moved, uint64_t distance, Hold& hold) {
  if (moved.mask == 0) return true;
  if (!tree_.HasRoom()) return false;
  if (checks_moves_ && !tree_.Get(moved.key, moved.mask, hold, &old_)) return false;
  steps_ += 1 + CountOf(moved.mask) / 8;
  for (const uint32_t block : BlocksOf(moved.mask)) {
    const IndexEntry& entry = moved.entries[block];
    const IndexEntry before =
        IndexEntry::Make(entry.version(), entry.location() - distance, entry.crc());
    SP_CHECK(!checks_moves_ || (old_.Has(block) && old_.entries[block] == before));
    segments_.AddIndexed(entry.location());
    segments_.DropIndexed(before.location());
  }
  tree_.Put(moved);
  return true;
}

void Index::Reinsert(Chunk& chunk, const Patch& old, Patch& patch) {
  Compare(&chunk, old, patch, Tie::kNewWins);
  if (patch.mask != 0) tree_.Put(patch);
}

bool Index::Walk(const KeyRange& range, Hold& hold, Tree::Visitor visit) const {
  steps_ += tree_.runs().size();
  Backlog::Position at = backlog_.LowerBound({range.first});
  bool goes_on = true;
  const auto show = [&](Patch& patch) {
    for (const Waiting* w = backlog_.At(at); w != nullptr && w->key().patch == patch.key;
         w = backlog_.At(at = backlog_.Next(at))) {
      Overlay(w->row, range.wanted, patch);
    }
    steps_ += 1 + CountOf(patch.mask & range.wanted) / 8;
    goes_on = visit(patch);
  };
  const auto show_waiting_before = [&](PatchKey end) {
    while (goes_on && backlog_.At(at) != nullptr && backlog_.At(at)->key().patch < end) {
      only_waiting_.Begin(backlog_.At(at)->key().patch);
      show(only_waiting_);
    }
  };
  const bool complete = tree_.Walk(range, hold, [&](Patch& patch) {
    show_waiting_before(patch.key);
    if (goes_on) show(patch);
    return goes_on;
  });
  if (complete) show_waiting_before(range.last.Next());
  return complete;
}

// What is not in memory, or too much, may have entries.
BlockRange Index::Extent(const Chunk& chunk, BlockRange blocks) const {
  if (blocks.count == 0 || !chunk.has_committed()) return {};
  uint32_t first = blocks.end();
  uint32_t end = blocks.first;
  uint32_t patches = 0;
  const KeyRange range{PatchKey::First(StripOf(chunk.serial, blocks.first)),
                       PatchKey::Last(StripOf(chunk.serial, blocks.end() - 1)), 0};
  const bool complete = Walk(range, cached_, [&](const Patch& patch) {
    const uint32_t strip = patch.key.strip_of_chunk();
    if (const BlockMask mask = patch.mask & MaskOf(blocks, strip); mask != 0) {
      first = std::min(first, strip * kStripBlocks + *BlocksOf(mask));
      end = std::max(end, strip * kStripBlocks + static_cast<uint32_t>(std::bit_width(mask)));
    }
    return ++patches < kExtentPatchesMax;
  });
  cached_.Release();
  if (!complete || patches == kExtentPatchesMax) return blocks;
  return end <= first ? BlockRange() : BlockRange{first, end - first};
}

}  // namespace storpool::chunkstore
