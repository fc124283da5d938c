// A run: tables on the device whose keys follow each other, and the way through it by the cache.
//
// Always holds: a key stands in one table at most; keys before `from` do not count.
#pragma once

#include <cstdint>
#include <deque>

#include "lib/chunkstore/format/table.h"
#include "lib/chunkstore/tree/page_cache.h"

namespace storpool::chunkstore {

struct Run {
  // A vector that grows would rather copy a deque than move it: megabytes in one turn.
  Run() = default;
  Run(Run&&) noexcept = default;
  Run& operator=(Run&&) noexcept = default;

  PatchKey from;  // a merge has taken all before it
  std::deque<TableRow> tables;
  uint64_t weight = 0;

  void Push(const TableRow& table) {
    tables.push_back(table);
    weight += table.weight;
  }
  TableRow Pop() {
    const TableRow table = tables.front();
    tables.pop_front();
    weight -= table.weight;
    return table;
  }
};

// The keys that are looked for, both ends included.
struct KeyRange {
  PatchKey first;
  PatchKey last;
  // Entries are filled in for these blocks only. If the range lies in one strip and some are
  // wanted, nothing at all can be concluded about the others.
  BlockMask wanted = kAllBlocks;
};

// Valid within one turn.
class RunCursor {
 public:
  enum class At : uint8_t { kPatch, kEnd, kMissingPage };

  RunCursor(const Run& run, const KeyRange& range, PageCache::Hold& hold)
      : run_(&run), range_(&range), hold_(&hold) {
    Seek(range.first);
  }
  At at() const { return at_; }
  PatchKey key() const { return page_.KeyAt(index_); }
  PackedPatch patch() const { return page_.At(index_); }
  void Next();

 private:
  void Seek(PatchKey from);
  At SeekIn(const TableRow& table, PatchKey from);

  const Run* run_;
  const KeyRange* range_;
  PageCache::Hold* hold_;
  PatchPage page_;
  uint32_t index_ = 0;
  At at_ = At::kEnd;
};

}  // namespace storpool::chunkstore
