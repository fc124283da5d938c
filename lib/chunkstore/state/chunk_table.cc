#include "lib/chunkstore/state/chunk_table.h"

namespace storpool::chunkstore {
namespace {

constexpr uint64_t kDoomedPerPiece = 256;
constexpr uint64_t kStepsPerDoomed = 2;

}  // namespace

const Chunk* ChunkTable::NextOfLineage(const ChunkKey& from) const {
  const auto doom = doomed_.find(from.lineage);
  const uint64_t least_serial = doom == doomed_.end() ? 0 : doom->second.below_serial;
  for (Rows::Position at = rows_.LowerBound(from);; at = rows_.Next(at)) {
    const Chunk* chunk = rows_.At(at);
    if (chunk == nullptr || chunk->name.lineage != from.lineage) return nullptr;
    if (chunk->serial >= least_serial) return chunk;
  }
}

uint64_t ChunkTable::CountOfLineage(LineageId lineage) const {
  return rows_.Distance(rows_.LowerBound({lineage, ChunkIndex(0)}),
                        rows_.LowerBound({lineage, ChunkIndex(UINT32_MAX)}));
}

const ChunkTable::Keys& ChunkTable::Of(ChainId chain) const {
  static const Keys kNone;
  const auto it = of_chain_.find(chain);
  return it == of_chain_.end() ? kNone : it->second;
}

uint64_t ChunkTable::DataBlocksOf(ChainId chain) const {
  const auto it = data_blocks_.find(chain);
  return it == data_blocks_.end() ? 0 : it->second;
}

// The nodes of a B-tree are two thirds full.
uint64_t ChunkTable::memory_bytes() const {
  return rows_.memory_bytes() + rows_.size() * sizeof(ChunkKey) * 7 / 4 +
         dropped_.size() * sizeof(uint64_t);
}

Chunk& ChunkTable::Ensure(const ChunkKey& key, ChainId chain) {
  if (const Chunk* old = doomed_.empty() ? nullptr : rows_.Find(key); old && IsDoomed(*old)) {
    Drop(key);
  }
  const Rows::Position at = rows_.LowerBound(key);
  const Chunk* there = rows_.At(at);
  if (there != nullptr && there->name == key) return rows_.Change(at);
  of_chain_[chain].insert(key);
  return rows_.Insert(at, {.name = key, .serial = next_serial_++, .chain = chain});
}

Chunk* ChunkTable::Change(const ChunkKey& key, uint64_t serial) {
  const Rows::Position at = rows_.LowerBound(key);
  const Chunk* there = rows_.At(at);
  const bool found = there != nullptr && there->name == key && there->serial == serial;
  return found && !IsDoomed(*there) ? &rows_.Change(at) : nullptr;
}

void ChunkTable::Shrink(const ChunkKey& key) {
  const Rows::Position at = rows_.LowerBound(key);
  const Chunk* chunk = rows_.At(at);
  if (chunk == nullptr || chunk->name != key || chunk->pending > 0 || chunk->has_committed())
    return;
  fragmented_ranges_ -= chunk->fragmented_ranges;
  const auto of = of_chain_.find(chunk->chain);
  of->second.erase(key);
  if (of->second.empty()) {
    of_chain_.erase(of);
    data_blocks_.erase(chunk->chain);
  }
  rows_.Erase(at);
}

void ChunkTable::Drop(const ChunkKey& key) {
  Chunk& chunk = rows_.Change(rows_.LowerBound(key));
  if (chunk.has_committed()) dropped_.push_back(chunk.serial);
  ClearCounts(chunk);
  SetFragmentedRanges(chunk, 0);
  chunk = {.name = key, .serial = next_serial_++, .chain = chunk.chain, .pending = chunk.pending};
  Shrink(key);
}

void ChunkTable::DoomLineage(LineageId lineage) {
  doomed_[lineage] = {next_serial_, ChunkIndex(0)};
}

uint64_t ChunkTable::DropDoomed() {
  uint64_t looks = 0;
  for (; !doomed_.empty() && looks < kDoomedPerPiece; ++looks) {
    auto& [lineage, doom] = *doomed_.begin();
    const Chunk* chunk = rows_.At(rows_.LowerBound({lineage, doom.next}));
    bool at_end = chunk == nullptr || chunk->name.lineage != lineage;
    if (!at_end) {
      const ChunkKey key = chunk->name;
      if (IsDoomed(*chunk)) Drop(key);
      at_end = key.chunk.value() == UINT32_MAX;
      doom.next = ChunkIndex(key.chunk.value() + 1);
    }
    if (at_end) doomed_.erase(doomed_.begin());
  }
  return looks * kStepsPerDoomed;
}

void ChunkTable::DropChain(ChainId chain) {
  for (const ChunkKey& key : Keys(Of(chain))) Drop(key);
}

void ChunkTable::Split(TableId table, uint32_t chains) {
  std::vector<Keys> parents;
  auto of = of_chain_.lower_bound(ChainId(table, 0));
  for (; of != of_chain_.end() && of->first.table() == table; of = of_chain_.erase(of)) {
    data_blocks_.erase(of->first);
    parents.push_back(std::move(of->second));
  }
  for (const Keys& parent : parents) {
    for (const ChunkKey& key : parent) {
      Chunk& chunk = rows_.Change(rows_.LowerBound(key));
      chunk.chain = ChainOf(key, table, chains);
      Keys& keys = of_chain_[chunk.chain];
      keys.insert(keys.end(), key);
      data_blocks_[chunk.chain] += chunk.data_blocks;
    }
  }
}

bool ChunkTable::Restore(const ChunkRow& row, ChunkDigest digest) {
  const ChunkKey key{LineageId(row.lineage), ChunkIndex(row.chunk)};
  if (!rows_.empty() && key <= rows_.last()->name) return false;
  const ChainId chain = ChainId::FromRaw(row.chain);
  rows_.Append({.name = key,
                .serial = row.serial,
                .highest = Version::FromRaw(row.highest_version),
                .chain = chain,
                .entries = row.entries,
                .data_blocks = row.data_blocks,
                .small_writes = UINT8_MAX,
                .digest = digest});
  wants_survey_ = true;
  Keys& keys = of_chain_[chain];
  keys.insert(keys.end(), key);
  entries_ += row.entries;
  data_blocks_[chain] += row.data_blocks;
  return true;
}

}  // namespace storpool::chunkstore
