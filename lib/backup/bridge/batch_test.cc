#include "lib/backup/bridge/batch.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace storpool::backup {
namespace {

using Ranges = std::vector<std::pair<uint64_t, uint64_t>>;

class RecordingDevice final : public block::BlockDevice {
 public:
  block::BlockDeviceInfo info() const override { return {}; }
  void Start(block::BlockIo* io) override { started.push_back(io); }
  BufferPool& pool() override { return pool_; }

  std::vector<block::BlockIo*> started;

 private:
  BufferPool pool_;
};

// Only these go to cells.
TEST(BatchTest, WritesWholeAlignedRangesOf512KiB) {
  constexpr uint64_t kKib = 1024;
  std::string data(1100 * kKib, 'x');
  const auto device = std::make_shared<RecordingDevice>();
  bool is_done = false;
  Batch::Start(device, {{Transfer::Op::kWrite, {500 * kKib, 1600 * kKib}, data.data()}},
               [&](const absl::Status& status) { is_done = status.ok(); });
  Ranges written;
  while (written.size() < device->started.size()) {
    block::BlockIo* io = device->started[written.size()];
    written.emplace_back(io->offset_bytes / kKib, io->size_bytes / kKib);
    io->OnDone(absl::OkStatus());
  }
  EXPECT_TRUE(is_done);
  EXPECT_EQ(written, (Ranges{{500, 12}, {512, 512}, {1024, 512}, {1536, 64}}));
}

}  // namespace
}  // namespace storpool::backup
