// Writes the second copy of each checkpoint's contents, far from the first one (design 4.17).
//
// Invariants: a root names only a complete, durable copy. The copy never takes or keeps a segment
// without which writes would stall, so a disk holds as much in format 3 as in format 2; a
// checkpoint that had to do without is repeated as soon as there is space.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class CheckpointCopy {
 public:
  explicit CheckpointCopy(StoreCore& core) : core_(core), stream_(core.copy_writer()) {}

  // For each checkpoint: Begin, Append for each record, and End once the first copy is durable.
  void Begin();
  Task Append(RecordKind kind, std::span<const uint8_t> head, std::span<const uint8_t> rest);
  Task End(ContentsPlace* place);
  // Whether the checkpoint that has begun is of format 3.
  bool is_extended() const { return is_extended_; }

  // For its stream. None: this checkpoint gets no copy.
  std::optional<uint32_t> TakeSegment();
  // The last checkpoint has no copy, and a new one would.
  bool IsDue() const;
  // A checkpoint would free the copy's segments, and writes need them.
  bool HoldsNeededSpace() const { return !core_.copy_segments.empty() && SpareSegments() < 0; }

 private:
  int64_t SpareSegments() const;
  bool MayTakeSegment() const;
  void KeepDistance();

  StoreCore& core_;
  StreamWriter& stream_;
  StreamPosition before_;
  uint32_t placed_against_ = kNoSegment;  // where the first copy was when the segment was taken
  bool is_extended_ = false;
  bool is_writing_ = false;
};

}  // namespace storpool::chunkstore
