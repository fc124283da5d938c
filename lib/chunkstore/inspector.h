// The store's half of a scrub (design 4.15): segment after segment it verifies all tables, then all
// blocks that live, and at last the root. It ends at the first table that is lost.
//
// Always holds: between two steps it keeps nothing from being freed; it has nothing written but
// damaged tables and a checkpoint. That a damaged record hides blocks shows by their number, so one
// scrub may miss it if as many others of the segment die meanwhile.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <utility>

#include "lib/chunkstore/checkpointer.h"
#include "lib/chunkstore/root_check.h"
#include "lib/chunkstore/segment_walk.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Inspector {
 public:
  // No mirror can heal a block of the metadata copy, so such a flaw goes here instead of to the op.
  using OnCopyFlaw = absl::AnyInvocable<void(LineageId)>;

  Inspector(StoreCore& core, Checkpointer& checkpointer, OnCopyFlaw on_copy_flaw)
      : core_(core), checkpointer_(checkpointer), on_copy_flaw_(std::move(on_copy_flaw)) {}

  void Inspect(InspectOp* op) { Start(op, op->only_drives ? CheckDrivesRead(core_) : Step(op)); }
  void InspectAgain(InspectOp* op) { Start(op, LookAgain(op)); }
  bool busy() const { return busy_; }

 private:
  // How far it is in one segment, as that was opened at `sequence`.
  struct Visit {
    uint32_t segment = kNoSegment;
    uint64_t sequence = 0;
    std::unique_ptr<SegmentWalk> walk;
    size_t next_piece = 0;  // of the walk's batch
    uint64_t blocks_found = 0;
    bool is_second_walk = false;
    // The walk has ended and blocks are missing: the index is searched, from this chunk and block
    // on.
    bool is_searching = false;
    ChunkKey search;
    uint32_t search_block = 0;
    uint64_t next_table = 0;  // its least location
  };

  void Start(InspectOp* op, Task job);
  Task RunJob(InspectOp* op, Task job);
  Task Step(InspectOp* op);
  bool HasWorkAt(const InspectOp& op) const;
  Task AwaitMendedTables(InspectOp* op);
  Task InspectTable(InspectOp* op, bool* is_done);
  Task InspectBatches(InspectOp* op, bool* is_done);
  Task NextBatch(bool* found);
  Task VerifySome(InspectOp* op, uint64_t* read_bytes);
  bool OnWalkEnded();
  Task Search(InspectOp* op, bool* is_done);
  bool SearchChunk(const Chunk& chunk, Index::Hold& hold, LiveBlocks* hidden);
  Task IsIntactAlone(const LiveBlocks& live, const LivePiece& piece, uint32_t i, bool* is_intact);
  void AddFlaw(InspectOp* op, const LiveBlocks& live, const LivePiece& piece, uint32_t i,
               bool is_readable) const;
  Task MendRoot(InspectOp* op);
  Task IsHealedAt(IndexEntry entry, InspectOp::Flaw* flaw, bool* is_healed);
  Task LookAgain(InspectOp* op);

  StoreCore& core_;
  Checkpointer& checkpointer_;
  OnCopyFlaw on_copy_flaw_;
  std::unique_ptr<Visit> visit_;
  bool busy_ = false;
  bool has_left_segment_ = false;  // the log, in this scrub
  std::list<Task> tasks_;
};

}  // namespace storpool::chunkstore
