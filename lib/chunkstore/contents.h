// The contents of a checkpoint: all that a store needs in memory to open. It is taken in one turn,
// and written in many, beside I/O. docs/internals/disk-format.md section 5.
//
// Always holds: what is written is of that one instant, so counters, chunks, backlog and tree
// agree.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "lib/chunkstore/checkpoint_copy.h"
#include "lib/chunkstore/state_records.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Contents {
 public:
  // The tree is frozen in the same turn, and its runs change only by that table until Write ends.
  // `indexed`: room for the counters, which a checkpoint before has touched.
  Contents(StoreCore& core, CheckpointCopy& copy, std::vector<uint32_t> announced,
           std::vector<uint32_t>& indexed);

  // To the index stream and to the copy; the last batch may stay unsealed.
  Task Write();

 private:
  Task WriteSegments();
  Task WriteCells();
  Task WriteRuns();
  Task WriteChunks();
  Task WriteBacklog();
  template <class Head, class Row>
  Task Append(RecordKind kind, Head head, std::span<const Row> rows);
  Task Append(RecordKind kind, std::span<const uint8_t> head, std::span<const uint8_t> rest);

  StoreCore& core_;
  CheckpointCopy& copy_;
  const std::vector<uint32_t> announced_;
  const std::vector<uint32_t>& indexed_;
  CellTable::Snapshot cells_;
  const uint64_t next_serial_;
  const std::vector<uint64_t> dropped_;
  ChunkTable::Rows::Snapshot chunks_;
  Index::Backlog::Snapshot backlog_;
  const StateRecords state_;
};

// Takes a record of the contents into a store that is being opened, and all others as they are
// applied in replay. An error: it does not fit the disk.
absl::Status Restore(StoreCore& core, const Record& record, uint64_t location);

}  // namespace storpool::chunkstore
