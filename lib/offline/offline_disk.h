// A disk whose node is not running. Calls are synchronous: they run the reactor until they finish.
//
// Invariant: the device is never written, and the store is what a node would recover from it.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/offline/overlay_device.h"

namespace storpool::offline {

struct Loop {
  env::Reactor& reactor;
  BufferPool& pool;
  std::function<void(const std::function<bool()>& is_done)> run_until;
};

// Told now and then how far long work is.
using Progress = std::function<void(uint64_t done_bytes, uint64_t all_bytes)>;

class OfflineDisk : private env::LogSink {
 public:
  struct SuperblockCopy {
    uint64_t offset_bytes = 0;
    absl::StatusOr<chunkstore::Superblock> read;
  };

  // Reads the superblocks. `loop` and `device` outlive it; errors begin with `name`.
  static absl::StatusOr<std::unique_ptr<OfflineDisk>> Identify(const Loop& loop,
                                                               env::Device& device,
                                                               std::string name);
  ~OfflineDisk() override;

  // If the superblock names a journal, this comes first; all below fails without it. `flash`
  // outlives the disk.
  void UseJournal(absl::StatusOr<env::Device*> flash);

  const std::string& name() const { return name_; }
  DiskId id() const { return DiskId(superblock_.disk); }
  // The newer one.
  const chunkstore::Superblock& superblock() const { return superblock_; }
  const std::array<SuperblockCopy, 2>& copies() const { return copies_; }
  const Loop& loop() const { return loop_; }
  // What is on the device or in its journal; whole sectors of one segment.
  absl::StatusOr<Buffer> ReadBytes(uint64_t offset_bytes, size_t size_bytes);

  // Before all below. Calling it again replaces the store.
  absl::Status Recover(chunkstore::Repair repair = chunkstore::Repair::kNone);
  chunkstore::ChunkStore& store() { return *store_; }
  const std::map<ChainId, ChainRecord>& chains() const { return chains_; }
  // What the store has logged as errors.
  const std::vector<std::string>& complaints() const { return complaints_; }
  bool Has(const ChunkKey& chunk) const;
  // As ReadOp, with what is pending: that may have been acknowledged (design 5.3d).
  // If it needs a lost index table, the store is recovered again with the table rebuilt.
  absl::Status ReadBlocks(const model::Line& line, LayerId layer, ChunkIndex chunk,
                          uint32_t first_block, std::span<BlockResult> results, uint8_t* target);

 private:
  OfflineDisk(const Loop& loop, env::Device& device, std::string name);
  void DropStore();
  absl::StatusOr<Buffer> ReadFrom(env::Device& device, uint64_t offset_bytes, size_t size_bytes);
  absl::StatusOr<chunkstore::JournalTable> ReadJournalTable(env::Device& flash);
  SuperblockCopy ReadCopy(uint64_t offset_bytes);
  bool Enabled(env::LogLevel level) const override { return level == env::LogLevel::kError; }
  void Log(env::LogLevel level, std::string_view, std::string_view text) override {
    if (Enabled(level)) complaints_.emplace_back(text);
  }

  const Loop& loop_;
  env::Device& device_;
  const std::string name_;
  std::array<SuperblockCopy, 2> copies_;
  chunkstore::Superblock superblock_;
  std::vector<std::string> complaints_;
  bool has_tried_repair_ = false;
  absl::Status journal_status_;
  env::Device* flash_ = nullptr;
  std::map<uint64_t, uint64_t> journal_offsets_;  // of the segments that it holds
  std::unique_ptr<OverlayDevice> overlay_, flash_overlay_;
  std::unique_ptr<chunkstore::ChunkStore> store_;
  std::map<ChainId, ChainRecord> chains_;
};

}  // namespace storpool::offline
