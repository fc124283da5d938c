// Acknowledged writes rot on one disk while the other mirrors have them only as pending entries,
// which a mirror voids when it returns (design 4.12, 5.5f). No read may return the older data.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <tuple>
#include <vector>

#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

using testing::AnyOf;
using testing::Contains;
using testing::Each;

// The number of copies, and the node whose disk rots.
class PendingRotTest : public testing::TestWithParam<std::tuple<int, int>> {
 protected:
  static constexpr int kNew = 2, kNewer = 3;  // Round 1 is the old data.

  // The other nodes lose power as soon as the last write is acknowledged.
  void WriteAndRot() {
    scene_.cluster().site().rot = true;
    scene_.Run(5);
    SimNode::DiskHere& disk = scene_.node(rotten_).disks().front();
    auto& written = scene_.cluster().site().disks[disk.id].written;
    written.clear();
    Write(kNew);
    for (int id = 1; id <= copies_; ++id) {
      if (id != rotten_) scene_.node(id).Crash(/*power_lost=*/true);
    }
    scene_.Run(1);  // until a witness batch covers the writes
    uint64_t flips = 0;
    for (const BatchWritten& batch : written) {
      for (uint64_t block = 0; block < batch.payload_blocks; ++block, ++flips) {
        disk.disk.FlipBit(batch.payload_at_bytes + block * kBlockBytes, 0);
      }
    }
    ASSERT_EQ(flips, RecoveryScene::kChunks);
  }
  void Write(int fill) {
    for (uint64_t chunk = 0; chunk < RecoveryScene::kChunks; ++chunk) {
      ASSERT_EQ(scene_.Do(block::BlockOp::kWrite, chunk * kChunkBytes, kBlockBytes, fill),
                absl::OkStatus());
    }
  }
  std::vector<int> ReadAll() {
    std::vector<int> found(RecoveryScene::kChunks);
    for (uint64_t chunk = 0; chunk < RecoveryScene::kChunks; ++chunk) {
      found[chunk] = scene_.Read(chunk, 0);
    }
    return found;
  }
  void StartAll() {
    scene_.cluster().Heal();
    scene_.Run(20);
  }

  const int copies_ = std::get<0>(GetParam());
  const int rotten_ = std::get<1>(GetParam());
  RecoveryScene scene_{{.nodes = copies_, .copies = static_cast<uint32_t>(copies_)}};
};

TEST_P(PendingRotTest, WhileTheOthersServeReadsReturnTheWrite) {
  scene_.cluster().metadata().CrashAll(false);  // so that no mirror leaves its chains
  ASSERT_NO_FATAL_FAILURE(WriteAndRot());
  scene_.node(rotten_).Crash(/*power_lost=*/true);
  StartAll();
  EXPECT_THAT(ReadAll(), Each(kNew));
  EXPECT_EQ(scene_.cluster().CheckHealthy(), absl::OkStatus());
}

TEST_P(PendingRotTest, AfterTheOthersHaveLeftReadsFailUntilItIsOverwritten) {
  ASSERT_NO_FATAL_FAILURE(WriteAndRot());
  scene_.Run(10);
  StartAll();
  const std::vector<int> found = ReadAll();
  EXPECT_THAT(found, Each(AnyOf(kNew, RecoveryScene::kIoError)));
  ASSERT_THAT(found, Contains(RecoveryScene::kIoError)) << "no write was pending";
  EXPECT_FALSE(scene_.Call(StatusRequest()).value().healthy());

  // The others have only the old data, so they must not serve in its place.
  scene_.Stop({rotten_});
  const auto lost = std::ranges::find(found, RecoveryScene::kIoError) - found.begin();
  EXPECT_EQ(
      scene_.Do(block::BlockOp::kRead, static_cast<uint64_t>(lost) * kChunkBytes, kBlockBytes),
      absl::DeadlineExceededError("hangs"));
  StartAll();
  EXPECT_EQ(ReadAll(), found);

  Write(kNewer);
  EXPECT_TRUE(scene_.Heals());
  EXPECT_THAT(ReadAll(), Each(kNewer));
}

INSTANTIATE_TEST_SUITE_P(CopiesAndNodes, PendingRotTest,
                         testing::Combine(testing::Values(2, 3), testing::Values(1, 2)));

}  // namespace
}  // namespace storpool::sim
