// Hands out entries with their payload: scans for a resync, and what is pending (design 5.6).
//
// Always holds: every block is verified, and one that fails is named, never handed out; callbacks
// never run from within the call.
#pragma once

#include <cstdint>
#include <list>
#include <vector>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Scanner {
 public:
  explicit Scanner(StoreCore& core) : core_(core) {}

  void Scan(ScanOp* op);
  void PendingAbove(ChainId chain, Version above,
                    absl::AnyInvocable<void(absl::StatusOr<std::vector<Entry>>)> done);

 private:
  // Blocks of an entry, and where they are.
  struct Fetch {
    size_t entry = 0;
    uint64_t location = 0;
    uint32_t first = 0;  // block within the entry
    uint32_t count = 0;
  };
  // A block of an entry that could not be read, or not verified.
  struct DamagedAt {
    size_t entry = 0;
    uint32_t block = 0;  // within the entry
  };
  // What goes with the entries of a step of a scan.
  struct Step {
    std::vector<Fetch> fetches;
    std::vector<uint32_t> checksums;  // of all their data blocks
  };

  void Start(Task task);
  Task RunScan(ScanOp* op);
  // Adds entries and moves the cursor, a bounded piece. False: it has met a missing page.
  bool Collect(ScanOp* op, Index::Hold& hold, Step* step) const;
  bool CollectPatch(ScanOp* op, const Patch& patch, Step* step) const;
  void TakeOut(ScanOp* op, const std::vector<DamagedAt>& damaged);
  Task RunPending(ChainId chain, Version above,
                  absl::AnyInvocable<void(absl::StatusOr<std::vector<Entry>>)> done);
  Task FetchPayload(std::vector<Entry>* entries, std::vector<Fetch> fetches,
                    std::vector<DamagedAt>* damaged);

  StoreCore& core_;
  std::list<Task> tasks_;
};

}  // namespace storpool::chunkstore
