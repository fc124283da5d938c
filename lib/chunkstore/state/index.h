// The index of one disk: where each committed block is (design 4.4). Chunks are in memory, their
// entries in the tree. An entry comes into the tree when what it replaces is known; if that takes
// a read, or is left for later, it waits in the *backlog*, where it is found all the same, until it
// is *settled*.
//
// Always holds: an entry gives way only to one of the same or a higher version; each data entry in
// the tree is indexed once in the segment table, each in the backlog held once; so the counters are
// exact at every instant. Functions that return false have changed no answer, and are to be called
// again when the pages of the hold have come, or the tree has room.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "lib/base/chain_record.h"
#include "lib/chunkstore/state/chunk_table.h"
#include "lib/chunkstore/state/segment_table.h"
#include "lib/chunkstore/tree/tree.h"
#include "lib/model/line_view.h"

namespace storpool::chunkstore {

class Index {
 public:
  using Hold = PageCache::Hold;

  struct Waiting {
    struct Key {
      PatchKey patch;
      uint64_t arrival = 0;
      auto operator<=>(const Key&) const = default;
    };
    BacklogRow row;
    uint64_t arrival = 0;

    Key key() const { return {{row.strip, row.layer}, arrival}; }
  };
  using Backlog = SortedRows<Waiting>;

  // The way through one chunk, for SweepSome.
  struct Sweep {
    ChunkKey chunk;
    uint64_t serial = 0;
    PatchKey next;

    static Sweep Of(ChunkKey chunk, uint64_t serial) {
      return {chunk, serial, FirstKeyOfChunk(serial)};
    }
    bool at_end() const { return next > LastKeyOfChunk(serial); }
  };

  Index(SegmentTable& segments, PageCache& cache, uint64_t memory_table_bytes)
      : segments_(segments), tree_(memory_table_bytes), cached_(cache, Hold::Misses::kIgnore) {}
  Index(const Index&) = delete;
  Index& operator=(const Index&) = delete;

  ChunkTable& chunks() { return chunks_; }
  const ChunkTable& chunks() const { return chunks_; }
  Tree& tree() { return tree_; }
  Backlog& backlog() { return backlog_; }
  const Backlog& backlog() const { return backlog_; }
  uint64_t backlog_blocks() const { return backlog_blocks_; }
  // Every other row has one block.
  uint64_t backlog_holes() const { return backlog_.size() - backlog_blocks_; }
  uint64_t rows_settled() const { return rows_settled_; }
  uint64_t patches_retired() const { return patches_retired_; }  // by sweeps
  // Patches and rows that were looked at so far: a measure of CPU time.
  uint64_t steps() const { return steps_; }
  uint64_t memory_bytes() const;

  // While it gathers, single blocks of data go to the backlog without a look at the tree.
  void set_gathers(bool gathers) { gathers_ = gathers; }
  bool gathers() const { return gathers_; }
  // None of these three waits. `crcs` are seeded, one for each block from range.first on.
  void PutData(Chunk& chunk, LayerId layer, BlockRange range, Version version, uint64_t location,
               std::span<const uint32_t> crcs);
  void PutHole(Chunk& chunk, LayerId layer, BlockRange range, Version version);
  // A page from a checkpoint of format 1; its locations are inside segments.
  void PutPage(const PageRecord& record, std::span<const IndexEntry> entries);
  // From a checkpoint, after the chunks.
  void RestoreBacklog(const BacklogRow& row);

  // For a repair: lays `patch` over `old`, which the tree has now, even if the tree has no room.
  void Reinsert(Chunk& chunk, const Patch& old, Patch& patch);

  // As Tree::Walk, with the backlog.
  [[nodiscard]] bool Walk(const KeyRange& range, Hold& hold, Tree::Visitor visit) const;
  // From the first to the last of `blocks` that have an entry, or more.
  BlockRange Extent(const Chunk& chunk, BlockRange blocks) const;

  // Takes what waits of one key into the tree.
  [[nodiscard]] bool Settle(PatchKey key, Hold& hold);
  // Entries that have exactly the version of the patch's get its location (design 4.9). With a
  // `distance`, only if they still lie so far before it: a heal must not give way to a damaged
  // copy.
  [[nodiscard]] bool Move(Patch& moved, std::optional<uint64_t> distance, Hold& hold);
  // The same without a lookup, for entries that the tree is known to have under this key, each
  // `distance` before its new location. The distance wraps around.
  [[nodiscard]] bool Relocate(const Patch& moved, uint64_t distance, Hold& hold);
  // For tests: Relocate looks its entries up all the same, and aborts unless they are there.
  void set_checks_moves(bool checks) { checks_moves_ = checks; }
  // Hands what stands in removed layers to their owners, or frees it (4.8): the higher version
  // stays, of two of the same the one that the owner has. Without a line all is freed. A bounded
  // piece; it may have gone on also if it returns false.
  [[nodiscard]] bool SweepSome(Sweep* sweep, const model::LineView* line, Hold& hold);

 private:
  enum class Tie : uint8_t { kNewWins, kOldStays };

  void Put(Chunk& chunk, Patch& patch);
  void Queue(Chunk* chunk, const BacklogRow& row);
  // Leaves in `patch` what takes the place of `old`, and counts that.
  void Compare(Chunk* chunk, const Patch& old, Patch& patch, Tie tie);
  [[nodiscard]] bool Retire(const Sweep& sweep, PatchKey key, const model::LineView* line,
                            Hold& hold);

  SegmentTable& segments_;
  ChunkTable chunks_;
  Tree tree_;
  Backlog backlog_;
  bool gathers_ = false;
  bool checks_moves_ = false;
  uint64_t arrivals_ = 0;
  uint64_t backlog_blocks_ = 0;
  uint64_t rows_settled_ = 0;
  uint64_t patches_retired_ = 0;
  mutable uint64_t steps_ = 0;
  mutable Hold cached_;  // for what must not wait
  // Room to work in, each for the time of one call.
  Patch put_, old_, one_, settled_;
  mutable Patch only_waiting_;
  std::vector<PatchKey> retiring_;
};

}  // namespace storpool::chunkstore
