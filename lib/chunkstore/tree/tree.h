// A sorted map from keys to patches that lives on the device: a log-structured merge tree (design
// 4.4). Patches go to a memory table; a full one is frozen and written as a run; runs are merged.
//
// Always holds: the newer source wins, and nothing else decides; so freezing, writing and merging
// change no answer. Each lookup is of one instant: it ends in the turn in which it began, or says
// that pages are missing and has told nothing that could not change.
#pragma once

#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "lib/chunkstore/tree/memory_table.h"
#include "lib/chunkstore/tree/page_cache.h"
#include "lib/chunkstore/tree/run.h"

namespace storpool::chunkstore {

class Tree {
 public:
  // Returns whether to go on. It must not call the tree.
  using Visitor = absl::FunctionRef<bool(Patch& patch)>;

  explicit Tree(uint64_t memory_table_bytes) : memory_table_bytes_(memory_table_bytes) {}
  Tree(const Tree&) = delete;
  Tree& operator=(const Tree&) = delete;

  // What one key holds of `wanted`. False: pages are missing.
  [[nodiscard]] bool Get(PatchKey key, BlockMask wanted, PageCache::Hold& hold, Patch* patch) const;
  // The same for all keys of a range, in order; some may hold nothing. False: pages are missing,
  // and what was visited is a beginning.
  [[nodiscard]] bool Walk(const KeyRange& range, PageCache::Hold& hold, Visitor visit) const;

  // False: Put must wait until the frozen table is written.
  bool HasRoom() const { return !has_frozen() || active_->bytes_in_use() < memory_table_bytes_; }
  void Put(const Patch& patch);
  // About what all that has been put so far takes in tables: merges keep pace with it.
  uint64_t bytes_put() const { return bytes_put_; }

  // What has been put so far becomes the frozen table; there must be none.
  void Freeze();
  bool has_frozen() const { return !frozen_->rows().empty(); }
  const MemoryTable::Rows& frozen() const { return frozen_->rows(); }
  // The frozen table is on the device. The first `merging` runs are left as they are.
  void ReplaceFrozen(Run run, size_t merging);

  // The oldest first. Whoever changes them keeps all answers as they are.
  std::vector<Run>& runs() { return runs_; }
  const std::vector<Run>& runs() const { return runs_; }
  uint64_t memory_bytes() const;

 private:
  const uint64_t memory_table_bytes_;
  MemoryTable tables_[2];
  MemoryTable* active_ = &tables_[0];
  MemoryTable* frozen_ = &tables_[1];
  std::vector<Run> runs_;
  uint64_t bytes_put_ = 0;
  // Of the walk under way.
  mutable std::vector<RunCursor> cursors_;
  mutable Patch visited_;
};

}  // namespace storpool::chunkstore
