// The chunks of a disk: whose they are, and under which serial number the tree has their patches.
//
// Always holds: a serial number is given once. So a chunk is dropped by forgetting its number, at
// once, whatever the tree has of it; and if it is written again it begins empty. The chunks of a
// lineage may be too many for one turn: they are doomed at once, which nobody can tell from
// dropped but by rows() and entries(), and go in pieces.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "lib/base/chain_record.h"
#include "lib/chunkstore/format/patch.h"
#include "lib/chunkstore/tree/sorted_rows.h"
#include "lib/placement/locate.h"

namespace storpool::chunkstore {

struct Chunk {
  ChunkKey name;
  uint64_t serial = 0;
  Version highest = {};  // of its entries, ever
  ChainId chain;
  uint32_t entries = 0;      // in the tree: a block of a layer each, holes too
  uint32_t data_blocks = 0;  // of those
  uint32_t backlog = 0;      // rows there
  uint32_t pending = 0;      // entries of pending sets that name it, and its uncertain range
  // For defragmenting at rest; never stored.
  uint16_t fragmented_ranges = 0;  // by the last survey, less those copied since
  uint8_t fragments = 0;           // of such a range, on average
  uint8_t small_writes = 0;        // since that survey; UINT8_MAX: it needs one in any case
  uint64_t read_ranges = 0;        // a bit for each that a large read has found fragmented
  ChunkDigest digest = {};

  ChunkKey key() const { return name; }
  bool has_committed() const { return entries > 0 || backlog > 0; }
};

constexpr uint64_t StripOf(uint64_t serial, uint32_t block) {
  return serial * kStripsPerChunk + block / kStripBlocks;
}
// The number in its chunk of a block of the key's strip.
constexpr uint32_t BlockOf(PatchKey key, uint32_t block) {
  return key.strip_of_chunk() * kStripBlocks + block;
}
constexpr uint64_t SerialOf(uint64_t strip) { return strip / kStripsPerChunk; }
constexpr PatchKey FirstKeyOfChunk(uint64_t serial) { return PatchKey::First(StripOf(serial, 0)); }
constexpr PatchKey LastKeyOfChunk(uint64_t serial) {
  return PatchKey::Last(StripOf(serial, kBlocksPerChunk - 1));
}

inline ChainId ChainOf(const ChunkKey& key, TableId table, uint32_t chains) {
  return ChainId(table, placement::Locate(key.lineage, key.chunk, chains));
}

// What it hands out is valid until the next change.
class ChunkTable {
 public:
  using Rows = SortedRows<Chunk>;
  using Keys = absl::btree_set<ChunkKey>;

  Rows& rows() { return rows_; }
  const Rows& rows() const { return rows_; }
  const Chunk* Find(const ChunkKey& key) const {
    const Chunk* chunk = rows_.Find(key);
    return chunk == nullptr || IsDoomed(*chunk) ? nullptr : chunk;
  }
  // The first one of the key's lineage from the key on, and how many those are.
  const Chunk* NextOfLineage(const ChunkKey& from) const;
  uint64_t CountOfLineage(LineageId lineage) const;
  const Keys& Of(ChainId chain) const;  // doomed ones too
  // Serial numbers of dropped chunks whose patches are still in the tree, the oldest first.
  std::deque<uint64_t>& dropped() { return dropped_; }
  bool has_dropped() const { return !dropped_.empty() || !doomed_.empty(); }
  uint64_t next_serial() const { return next_serial_; }
  uint64_t entries() const { return entries_; }
  uint64_t DataBlocksOf(ChainId chain) const;  // in the tree
  uint64_t memory_bytes() const;

  Chunk& Ensure(const ChunkKey& key, ChainId chain);
  // nullptr: it has been dropped since it had that number.
  Chunk* Change(const ChunkKey& key, uint64_t serial);
  // An entry comes to the tree (1), or goes (-1). `chunk` may be nullptr.
  void Count(Chunk* chunk, PatchKey key, uint32_t block, const IndexEntry& entry, int change) {
    if (chunk == nullptr) return;
    if (chunk->digest.is_known() || key < summed_before_) {
      chunk->digest.Count(key.layer, BlockOf(key, block), entry, change);
    }
    chunk->entries += static_cast<uint32_t>(change);
    entries_ += static_cast<uint64_t>(change);
    if (entry.is_hole()) return;
    chunk->data_blocks += static_cast<uint32_t>(change);
    data_blocks_[chunk->chain] += static_cast<uint64_t>(change);
  }
  // Before all entries of the chunk are counted again.
  void ClearCounts(Chunk& chunk) {
    entries_ -= chunk.entries;
    data_blocks_[chunk.chain] -= chunk.data_blocks;
    chunk.entries = chunk.data_blocks = 0;
    chunk.digest = {};
  }
  // Which chunks need a survey of their fragments (rest_defragmenter.h).
  void set_small_writes_min(uint8_t count) { small_writes_min_ = count; }
  bool NeedsSurvey(const Chunk& chunk) const { return chunk.small_writes >= small_writes_min_; }
  void CountSmallWrite(Chunk& chunk) {
    if (!NeedsSurvey(chunk)) ++chunk.small_writes;
    wants_survey_ |= NeedsSurvey(chunk);
  }
  // A large write or a trim may have replaced ranges that were to be copied.
  void CountLargeChange(Chunk& chunk) {
    if (chunk.fragmented_ranges > 0) AskForSurvey(chunk);
  }
  void AskForSurvey(Chunk& chunk) {
    chunk.small_writes = UINT8_MAX;
    wants_survey_ = true;
  }
  // Whether a chunk may have come to need one since BeginSurveys.
  bool wants_survey() const { return wants_survey_; }
  void BeginSurveys() { wants_survey_ = false; }
  void SetFragmentedRanges(Chunk& chunk, uint32_t count) {
    fragmented_ranges_ -= chunk.fragmented_ranges;
    chunk.fragmented_ranges = static_cast<uint16_t>(std::min<uint32_t>(count, UINT16_MAX));
    fragmented_ranges_ += chunk.fragmented_ranges;
  }
  uint64_t fragmented_ranges() const { return fragmented_ranges_; }
  // An unknown digest is computed in pieces, one chunk at a time. Changes behind that walk count.
  void set_summed_before(PatchKey key) { summed_before_ = key; }
  // Forgets a chunk that has nothing, committed or pending.
  void Shrink(const ChunkKey& key);
  void DoomLineage(LineageId lineage);
  // Drops some doomed chunks. Returns the steps of that work; 0: none is left.
  uint64_t DropDoomed();
  void DropChain(ChainId chain);
  // Gives each chunk of the table to its chain among so many.
  void Split(TableId table, uint32_t chains);

  // From a checkpoint. False: they do not come in order.
  [[nodiscard]] bool Restore(const ChunkRow& row, ChunkDigest digest);
  void RestoreNextSerial(uint64_t serial) { next_serial_ = serial; }

 private:
  struct Doom {
    uint64_t below_serial = 0;
    ChunkIndex next;  // those before it are dropped
  };
  bool IsDoomed(const Chunk& chunk) const {
    const auto doom = doomed_.find(chunk.name.lineage);
    return doom != doomed_.end() && chunk.serial < doom->second.below_serial;
  }
  void Drop(const ChunkKey& key);

  Rows rows_;
  absl::btree_map<ChainId, Keys> of_chain_;
  absl::flat_hash_map<ChainId, uint64_t> data_blocks_;  // only chains of `of_chain_`
  absl::btree_map<LineageId, Doom> doomed_;
  std::deque<uint64_t> dropped_;
  uint64_t next_serial_ = 0;
  uint64_t entries_ = 0;
  PatchKey summed_before_;
  uint64_t fragmented_ranges_ = 0;
  uint8_t small_writes_min_ = UINT8_MAX;
  bool wants_survey_ = false;
};

}  // namespace storpool::chunkstore
