// For tests: knows of each block on the device who refers to it, and aborts if a segment or a cell
// is discarded or given out too early (design 4.10, 4.22). It shares no counter with the rules that
// it checks.
//
// Invariant: a block is needed while it has a reference or a reader, and after its last reference
// until a checkpoint that began later is durable.
#pragma once

#include <cstdint>
#include <map>

#include "lib/base/check.h"
#include "lib/chunkstore/format/records.h"

namespace storpool::chunkstore {

class PlaceAudit {
 public:
  void Refer(uint64_t location, uint32_t blocks, int change) {
    for (uint64_t i = 0; i < blocks; ++i) {
      Block& block = blocks_[location + i * kUnitsPerBlock];
      block.references += change;
      block.needed_until = checkpoints_begun_ + 1;
    }
  }
  void Read(uint64_t location, int change) { blocks_[location].readers += change; }
  void BeginCheckpoint() { ++checkpoints_begun_; }
  void CheckpointDurable() { checkpoint_durable_ = checkpoints_begun_; }

  void CheckUnused(uint64_t offset_bytes, uint64_t size_bytes) {
    const uint64_t end = (offset_bytes + size_bytes) / kLocationUnitBytes;
    auto it = blocks_.lower_bound(offset_bytes / kLocationUnitBytes);
    for (; it != blocks_.end() && it->first < end; it = blocks_.erase(it)) {
      SP_CHECK(it->second.references == 0);
      SP_CHECK(it->second.readers == 0);
      SP_CHECK(it->second.needed_until <= checkpoint_durable_);
    }
  }

 private:
  struct Block {
    int references = 0;
    int readers = 0;
    uint64_t needed_until = 0;  // this checkpoint is durable
  };

  std::map<uint64_t, Block> blocks_;  // by location
  uint64_t checkpoints_begun_ = 0;
  uint64_t checkpoint_durable_ = 0;
};

}  // namespace storpool::chunkstore
