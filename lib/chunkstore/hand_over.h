// Lines of layers on their way to the disk, and what follows from them: entries of removed layers
// go to whose they are now, those of dropped chunks are freed (design 4.7, 4.8;
// docs/internals/disk-format.md section 3). Index only, a bounded piece a turn, beside I/O.
//
// Always holds: nothing of it is logged, since the line alone decides whose an entry is, so after a
// crash it is done again; a read that waits for pages is answered by the line that it came with.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "lib/chunkstore/checkpointer.h"
#include "lib/chunkstore/cleaner.h"
#include "lib/chunkstore/reader.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class HandOver {
 public:
  // `on_line`: LineOf says something else than before.
  HandOver(StoreCore& core, Reader& reader, Checkpointer& checkpointer, const Cleaner& cleaner,
           absl::AnyInvocable<void(LineageId)> on_line)
      : core_(core),
        reader_(reader),
        checkpointer_(checkpointer),
        cleaner_(cleaner),
        on_line_(std::move(on_line)) {}

  // For as long as the store lives; the lines that it has at the call are durable.
  Task RunLines();
  Task RunDropped();
  bool busy() const { return sweeps_ > 0; }

  LineVersion Appended(LineageId lineage) const;
  void OnAppended(LineageId lineage, LineVersion version, uint64_t position);
  // The log is durable up to `position`.
  void OnDurable(uint64_t position);
  KeptLine LineOf(LineageId lineage) const;
  // Whether all chunks have been gone through by the durable line.
  bool HasPassed(LineageId lineage) const;

 private:
  // A line on its way: kept up to `durable`; `appended` is durable when `position` is.
  struct LineProgress {
    KeptLine kept;
    LineVersion appended;
    uint64_t position = 0;
    LineVersion passed;
  };
  struct Report {
    uint64_t checkpoint = 0;  // that it waits for
    LineageId lineage;
    LineVersion version;
  };

  void Begin(LineageId lineage);
  Task Pass(LineageId lineage);
  void End(LineageId lineage);
  void Tell();
  // By the lineage's line if `by_line`, else all goes. It stops early when the store closes.
  Task SweepChunk(Index::Sweep sweep, bool by_line);

  StoreCore& core_;
  Reader& reader_;
  Checkpointer& checkpointer_;
  const Cleaner& cleaner_;
  absl::AnyInvocable<void(LineageId)> on_line_;
  std::map<LineageId, LineProgress> lines_;
  std::deque<std::pair<uint64_t, LineageId>> under_way_;  // by position, not durable yet
  std::set<LineageId> to_hand_over_;
  std::deque<Report> reports_;
  uint64_t unsaved_steps_ = 0;  // since a checkpoint was asked for
  uint64_t asked_ = 0;
  uint32_t sweeps_ = 0;
};

}  // namespace storpool::chunkstore
