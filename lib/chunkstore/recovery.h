// Builds the state of a store from its disk: docs/internals/disk-format.md section 6. Writes
// nothing.
//
// Always holds: what is accepted of the log is an unbroken hash chain from the checkpoint on;
// recovering again from the same disk gives the same result.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "lib/chunkstore/checkpointer.h"
#include "lib/chunkstore/device_window.h"
#include "lib/chunkstore/segment_scan.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Recovery {
 public:
  // `percent`: as Options::opened_percent.
  Recovery(StoreCore& core, uint32_t* percent)
      : core_(core), percent_(percent), window_(core.device, core.pool) {}

  // Each once. Today's format: WalkIndex, ApplyIndex, WalkLog, ListFreeSegments, ApplyLog. Format 1
  // has an index that may not fit into memory, so tables are written while it is applied:
  // WalkIndex, WalkLog, ListSurelyFreeSegments, ApplyIndex, ListFreeSegments, ApplyLog.
  Task WalkIndex();
  Task ApplyIndex();
  Task WalkLog();
  Task ListSurelyFreeSegments();
  Task ListFreeSegments();
  Task ApplyLog(LogAmount* replayed);
  Task ListUsedSegments();  // last, in both

  // After WalkLog.
  bool damaged() const { return damaged_; }
  BatchName EndOf(StreamId stream) const;
  // The checkpoint contains nothing of batches from here on.
  BatchOrder checkpoint_order() const { return checkpoint_order_; }

 private:
  // Magic 0: it is not valid, and has stream and sequence as the first batch behind it says.
  struct Header : SegmentHeader {
    bool readable = true;  // its sector
  };
  using Accepted = ScannedBatch;  // without a descriptor where there was no room for it
  // An end of former incarnations, named by a "recovered" record of `incarnation`.
  struct NamedEnd {
    uint64_t incarnation = 0;
    BatchName ends[kStreams];
  };
  struct Walk {
    StreamId stream = StreamId::kLog;
    StreamPosition at;                 // the last accepted batch and where the next would be
    uint64_t segment_incarnation = 0;  // of the segment at.segment
    std::deque<Accepted> batches;
  };
  using RecordVisitor = absl::FunctionRef<absl::Status(const Record& record, uint64_t location)>;

  void Report(uint32_t from, uint32_t to, uint64_t done, uint64_t of) const;
  const Header& HeaderOf(uint32_t segment) const;
  Task LoadHeader(uint32_t segment);
  Task LoadAllHeaders();
  Task WalkContents(ContentsPlace place, Walk* walk);
  Task TryContents(ContentsPlace place, std::vector<uint32_t>* held);
  Task ReadHeader(uint32_t segment, std::span<uint8_t> to, bool* readable);
  SegmentHeader HeaderOfFirstBatch(std::span<const uint8_t> bytes) const;
  Task Step(Walk* walk, bool* went_on);
  Task TryBatch(Walk* walk, uint32_t segment, uint32_t offset, bool* accepted);
  Task VerifyTail(Walk* walk);
  Task VerifyPayload(const Accepted& batch, bool* valid);
  Task VerifyCell(const BatchHeader& batch, CellPlace cell, bool* valid);
  Task DropTornBatches(Walk* walk);
  Task LookForWitness(const Walk& walk);
  Task ScanForMark(uint32_t segment, uint32_t from, uint64_t least, uint64_t above);
  Task Visit(const Accepted& batch, RecordVisitor visit);
  Task AfterBatch(const BatchHeader& batch);
  void RestoreFromHeader(uint32_t segment);
  void Pin(uint32_t segment);
  Task PinCells();
  Task ListFree(std::span<const uint32_t> announced);
  Task ForEachSegment(absl::FunctionRef<void(uint32_t)> visit);
  Walk StartOf(StreamId stream) const;
  void TruncateTo(Walk* walk, size_t batches);
  std::vector<uint32_t> Continuations(const Walk& walk, uint64_t least, uint64_t above) const;
  uint64_t LeastIncarnationAfter(StreamId stream, const BatchName& last) const;
  uint64_t BytesOf(const BatchHeader& batch) const;
  uint32_t OffsetBehind(const BatchHeader& batch) const;  // where the next may be in its segment
  uint64_t DeviceOffset(uint32_t segment, uint32_t offset) const {
    return core_.segments.OffsetOf(segment) + offset;
  }
  // Repair::kSalvage (recovery_salvage.cc).
  Task ScanStream(StreamId stream, uint64_t least_sequence, std::vector<Accepted>* batches);
  Task FindOlderContents();
  uint32_t NewestInCheckpoint(StreamId stream) const;
  void RewindLog();
  Task SalvageLog();
  Task AddSurvivors();
  Task ApplySurvivors(const Accepted& batch);
  bool IsInOlderCheckpoint(const Record& record) const;

  StoreCore& core_;
  // Where replay begins: as the root says, unless an older checkpoint replaces it.
  StreamPosition log_start_ = core_.superblock.root.streams[static_cast<int>(StreamId::kLog)];
  BatchOrder checkpoint_order_{core_.superblock.root.incarnation, core_.superblock.root.sequence};
  const bool changes_format_ = !core_.is_current();
  const bool salvages_ = core_.repair == Repair::kSalvage && !changes_format_;
  uint32_t* const percent_;
  DeviceWindow window_;
  std::map<uint32_t, Header> headers_;  // those that were read
  // The segments with a valid header, by the number of the batch that they follow.
  std::set<std::pair<uint64_t, uint32_t>> followers_;
  std::vector<NamedEnd> named_ends_;
  std::vector<uint32_t> announced_;
  std::set<uint32_t> pinned_;  // needed by whoever recovers from this root again
  Walk index_;
  Walk log_;
  uint64_t kept_bytes_ = 0;  // of descriptors
  bool damaged_ = false;
};

}  // namespace storpool::chunkstore
