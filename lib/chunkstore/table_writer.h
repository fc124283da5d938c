// Puts the tree on the device: writes frozen memory tables as runs, merges runs at the pace of
// writing, moves tables out of segments that are mostly dead, and writes those anew that have a
// damaged page (design 4.4).
//
// Always holds: a table is in a run only when it is durable, and holds its segment for as long;
// one call at a time, by who has the index stream.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "lib/chunkstore/store_core.h"
#include "lib/chunkstore/tree/merge.h"

namespace storpool::chunkstore {

class TableWriter {
 public:
  explicit TableWriter(StoreCore& core) : core_(core) {}

  Task WriteFrozen();
  // Whether there is something for Tidy; whether work that can wait should let that go first; and
  // whether all should.
  bool MayTidy();
  bool Lags() { return MayTidy() && !merges_.empty() && Credit() > BehindCredit() / 4; }
  bool IsBehind() { return MayTidy() && !merges_.empty() && Credit() > BehindCredit(); }
  // Writes about one table.
  Task Tidy();
  // Also where room is short, since the checkpoint that follows gives more back.
  Task EmptySparseSegments();

 private:
  int64_t Credit() const;
  int64_t BehindCredit() const;
  void Look();
  Task MergeSome();
  // Not moved: the segment has no table.
  Task MoveOne(uint32_t segment, bool* moved);
  Task MendOne();
  Task Move(TableRow* table);
  Task Read(TableRow table, Buffer* bytes);
  Task Write(TableRow* table, const Buffer& bytes);
  Task WriteBuilt(const Buffer& bytes, TableRow* table);
  void Release(const TableRow& table);
  // Buffers of one size, so that the pool keeps no others. The parity comes behind what is built.
  Buffer NewTable() { return core_.pool.Allocate(BuiltBytesMax() + kPageBytes); }
  size_t BuiltBytesMax() const { return size_t{core_.limits.table_pages} * kPageBytes; }
  size_t merging() const { return merges_.empty() ? 0 : merges_.back()->end(); }

  StoreCore& core_;
  TableBuilder builder_;
  std::vector<std::unique_ptr<Merge>> merges_;  // of ever newer runs; the last one goes on
  uint32_t sparse_ = kNoSegment;
  bool changed_ = true;       // since the last Look
  int64_t credit_spent_ = 0;  // half of the bytes that merges have read and written
};

}  // namespace storpool::chunkstore
