#include "lib/chunkstore/tree/tree.h"

#include <algorithm>
#include <utility>

#include "lib/base/check.h"

namespace storpool::chunkstore {
namespace {

struct MemoryCursor {
  MemoryCursor(const MemoryTable& table, PatchKey from)
      : rows(table.rows()), at(rows.LowerBound(from)), row(rows.At(at)) {}
  bool IsAt(PatchKey key) const { return row != nullptr && row->key() == key; }
  void Next() {
    at = rows.Next(at);
    row = rows.At(at);
  }

  const MemoryTable::Rows& rows;
  MemoryTable::Rows::Position at;
  const MemoryTable::Row* row;
};

}  // namespace

// Behind a missing page the search goes on, so that all that may be needed is fetched together.
bool Tree::Get(PatchKey key, BlockMask wanted, PageCache::Hold& hold, Patch* patch) const {
  patch->Begin(key);
  const auto complete = [&] { return patch->whole || (wanted & ~patch->mask) == 0; };
  for (const MemoryTable* table : {active_, frozen_}) {
    if (const MemoryTable::Row* row = table->rows().Find(key)) {
      patch->Underlay(row->packed(), wanted);
    }
    if (complete()) return true;
  }
  const KeyRange range{key, key, wanted};
  bool missing = false;
  for (auto run = runs_.rbegin(); run != runs_.rend() && !complete(); ++run) {
    const RunCursor cursor(*run, range, hold);
    missing = missing || cursor.at() == RunCursor::At::kMissingPage;
    if (cursor.at() == RunCursor::At::kPatch) patch->Underlay(cursor.patch(), wanted);
  }
  return !missing;
}

bool Tree::Walk(const KeyRange& range, PageCache::Hold& hold, Visitor visit) const {
  if (range.first == range.last && range.wanted != 0) {  // Then older runs may be spared.
    if (!Get(range.first, range.wanted, hold, &visited_)) return false;
    if (visited_.mask != 0) visit(visited_);
    return true;
  }
  MemoryCursor in_memory[2] = {{*active_, range.first}, {*frozen_, range.first}};
  cursors_.clear();
  for (auto run = runs_.rbegin(); run != runs_.rend(); ++run) {
    if (cursors_.emplace_back(*run, range, hold).at() == RunCursor::At::kEnd) cursors_.pop_back();
  }
  for (;;) {
    PatchKey key = range.last.Next();
    for (const MemoryCursor& cursor : in_memory) {
      if (cursor.row != nullptr) key = std::min(key, cursor.row->key());
    }
    for (const RunCursor& cursor : cursors_) {
      if (cursor.at() == RunCursor::At::kMissingPage) return false;
      if (cursor.at() == RunCursor::At::kPatch) key = std::min(key, cursor.key());
    }
    if (key > range.last) return true;
    const auto is_there = [key](const RunCursor& cursor) {
      return cursor.at() == RunCursor::At::kPatch && cursor.key() == key;
    };
    visited_.Begin(key);
    for (MemoryCursor& cursor : in_memory) {
      if (!cursor.IsAt(key)) continue;
      visited_.Underlay(cursor.row->packed(), range.wanted);
      cursor.Next();
    }
    for (const RunCursor& cursor : cursors_) {
      if (is_there(cursor)) visited_.Underlay(cursor.patch(), range.wanted);
    }
    if (!visit(visited_)) return true;
    for (RunCursor& cursor : cursors_) {
      if (is_there(cursor)) cursor.Next();
    }
  }
}

void Tree::Put(const Patch& patch) {
  active_->Put(patch);
  const bool holes = patch.mask != 0 && patch.entries[*BlocksOf(patch.mask)].is_hole();
  bytes_put_ +=
      sizeof(PatchHeader) + BodyBytesOf(holes ? PatchForm::kSame : PatchForm::kOwn, patch.mask);
  if (!has_frozen() && active_->bytes_in_use() >= memory_table_bytes_) Freeze();
}

void Tree::Freeze() {
  SP_CHECK(!has_frozen());
  std::swap(active_, frozen_);
}

// What follows all keys of the newest run can be a part of it: a disk that is filled in order has
// less to merge.
void Tree::ReplaceFrozen(Run run, size_t merging) {
  frozen_->Clear();
  const PatchKey first = FirstKeyOf(run.tables.front());
  if (runs_.size() > merging && !runs_.back().tables.empty() &&
      LastKeyOf(runs_.back().tables.back()) < first && runs_.back().from <= first) {
    for (const TableRow& table : run.tables) runs_.back().Push(table);
  } else {
    runs_.push_back(std::move(run));
  }
}

uint64_t Tree::memory_bytes() const {
  uint64_t bytes = tables_[0].memory_bytes() + tables_[1].memory_bytes();
  for (const Run& run : runs_) bytes += run.tables.size() * sizeof(TableRow);
  return bytes;
}

}  // namespace storpool::chunkstore
