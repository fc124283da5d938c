// Decides which segments stay in a disk's flash journal (design 4.21): those of the log go to the
// disk once they are closed, the oldest first, and those of the index stay as far as they fit.
//
// Invariant: a segment is pinned while it is copied, so it is neither freed nor written.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class JournalMover {
 public:
  explicit JournalMover(StoreCore& core) : core_(core) {}

  // Only for a store with a journal, once it knows which segments are free.
  Task Run();
  bool busy() const { return busy_; }
  const JournalUsage& usage() const { return usage_; }

 private:
  struct Work {
    std::vector<uint32_t> to_drop;
    std::optional<uint32_t> to_disk, to_flash;
    bool waits_for_writes = false;
  };
  Work FindWork();
  std::optional<uint32_t> FindIndexOnDisk(Work& work) const;
  Task Move(uint32_t segment, bool to_disk);
  // Changes whenever there may be new work.
  std::pair<uint64_t, uint32_t> Changes() const;

  StoreCore& core_;
  bool busy_ = false;
  JournalUsage usage_;
};

}  // namespace storpool::chunkstore
