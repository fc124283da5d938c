// Makes a repaired copy of a damaged disk, which a node can serve in its place (design 4.20).
//
// Invariants: the source is only read; the target is no valid disk until everything else has been
// copied.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/offline/offline_disk.h"

namespace storpool::offline {

struct SalvageReport {
  struct Range {
    LineageId lineage;
    VolumeId volume;  // 0: the disk does not know it
    uint64_t offset_bytes = 0;
    uint64_t size_bytes = 0;
  };
  uint64_t unreadable_bytes = 0;  // of the source, used or not
  uint64_t stored_bytes = 0;
  chunkstore::RepairReport repairs;
  std::vector<Range> uncertain;
  uint64_t damaged_chains = 0;  // the log has a gap: any of their blocks may be stale
};

// `is_zeroed`: all of the target reads as zeroes, so none are written. The caller has made sure
// that it may be overwritten.
absl::StatusOr<SalvageReport> Salvage(OfflineDisk& source, env::Device& target, bool is_zeroed,
                                      const Progress& progress);

}  // namespace storpool::offline
