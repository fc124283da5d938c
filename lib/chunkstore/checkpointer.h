// Has the index stream: writes checkpoints when they are due, and tables in between. Says when the
// log must wait for one (design 4.6; docs/internals/disk-format.md section 5).
//
// Always holds: what an opening has to replay is bounded, over all lives: in bytes by the segments
// that the root has announced, in rows by HoldsLog. A checkpoint never waits for a log that waits.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/chunkstore/checkpoint_copy.h"
#include "lib/chunkstore/store_core.h"
#include "lib/chunkstore/table_writer.h"

namespace storpool::chunkstore {

// An amount of log. A row is about what replay does for one block.
struct LogAmount {
  uint64_t bytes = 0;
  uint64_t rows = 0;

  void Add(const BatchHeader& batch);
  void Add(const Record& record);
};

class Checkpointer {
 public:
  Checkpointer(StoreCore& core, uint64_t checkpoint_log_bytes);

  // For as long as the store lives. On a disk of an older format it only writes frozen tables,
  // until a checkpoint is asked for: before that one nothing is freed.
  Task Run();
  bool busy() { return !asleep_ || HasWork(); }
  // Whoever changes the index may give it work, and does not know.
  bool NeedsWake() { return asleep_ && HasWork(); }
  // Whether work that can wait should put no more into the tree for now.
  bool HasEnough() {
    return core_.index.tree().has_frozen() || (core_.is_current() && tables_.Lags());
  }

  // All log since the last root of former lives.
  LogAmount& logged() { return logged_; }
  bool HoldsLog() const { return logged_.rows - in_root_.rows >= 2 * core_.limits.replay_rows; }
  // Makes a checkpoint if a store that has just replayed should not serve without.
  Task CatchUp();

  // Asks for a checkpoint that begins after now; it is durable when done() has reached the result.
  uint64_t Ask();
  uint64_t done() const { return done_; }
  // The superblocks and core.contents_segments are those of a durable root.
  bool is_between_roots() const { return !is_writing_; }
  Task AskAndWait();
  CheckpointCopy& copy() { return copy_; }

 private:
  bool IsDue() const;
  bool WouldFreeCells() const;
  bool HasWork();
  Task Checkpoint();
  uint32_t SegmentsToAnnounce() const;
  Task WriteContents(CheckpointRoot* root);
  Task AwaitLog(CheckpointRoot* root);

  StoreCore& core_;
  const uint64_t log_bytes_;
  TableWriter tables_;
  CheckpointCopy copy_{core_};
  std::vector<uint32_t> indexed_;  // a checkpoint's copy
  LogAmount logged_;
  LogAmount in_begun_;  // of that, what the newest checkpoint has
  LogAmount in_root_;   // and the newest durable one
  uint64_t asked_ = 0;
  uint64_t begun_ = 0;
  uint64_t done_ = 0;
  bool asleep_ = false;
  bool is_writing_ = false;
};

}  // namespace storpool::chunkstore
