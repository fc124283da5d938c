// Fetches pages of tables for the cache, and says how large that may be (design 4.4).
//
// Always holds: a page that cannot be read, or is not what it should be, is made of the rest of its
// table, or fails the disk: it is never taken for "no entry".
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <vector>

#include "absl/strings/string_view.h"
#include "lib/chunkstore/format/table.h"
#include "lib/chunkstore/task.h"
#include "lib/chunkstore/tree/page_cache.h"
#include "lib/env/device.h"

namespace storpool::chunkstore {

class StoreCore;

// What a store ends with whose index is not as it wrote it.
absl::Status IndexDamage(absl::string_view what);
// The same where NeedsIndexRepair holds.
absl::Status RepairableIndexDamage(absl::string_view what);

class PageReader : public PageCache::Source {
 public:
  explicit PageReader(StoreCore& core);
  ~PageReader() override;

  void Load(const TableRow& table, uint32_t page, PageCache::Frame* frame) override;
  uint64_t CacheBytes() const override;
  // Live maps take their memory from the cache, up to half of it.
  void LimitLiveMaps();

  bool idle() const { return spare_.size() == fetches_.size(); }
  uint64_t pages_read() const { return pages_read_; }

 private:
  struct Fetch : env::DeviceIo {
    void OnDone(const absl::Status& status) override { reader->OnDone(this, status); }
    PageReader* reader = nullptr;
    TableRow table;
    uint32_t page = 0;
    PageCache::Frame* frame = nullptr;
    env::IoSlice slice;
  };
  void OnDone(Fetch* fetch, const absl::Status& status);
  Task Restore(Fetch* fetch);
  void End(Fetch* fetch, const absl::Status& status);
  void CheckShare();
  uint64_t UnclaimedBytes() const;

  StoreCore& core_;
  env::Timer share_check_;
  std::vector<std::unique_ptr<Fetch>> fetches_;
  std::vector<Fetch*> spare_;
  uint64_t pages_read_ = 0;
  std::list<Task> restoring_;
};

}  // namespace storpool::chunkstore
