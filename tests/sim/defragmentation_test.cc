// Defragmenting at rest in a whole cluster: when it works, and what `governor status` says of it.
#include <gtest/gtest.h>

#include <algorithm>

#include "lib/sim/admin_commands.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

using block::BlockOp;

class DefragmentationScene : public RecoveryScene {
 public:
  static constexpr uint64_t kDiskBytes = uint64_t{128} << 20;
  static constexpr uint64_t kAreaBytes = uint64_t{4} << 20;

  explicit DefragmentationScene(uint32_t level = model::kDefragmentationLevel)
      : RecoveryScene({.nodes = 1, .copies = 1, .level = level, .disk_bytes = kDiskBytes}) {}

  // Every block by itself, in an order in which no neighbours lie close together.
  void Fragment(int fill) {
    constexpr uint64_t kBlocks = kAreaBytes / kBlockBytes;
    for (uint64_t i = 0; i < kBlocks; ++i) {
      const uint64_t block = i * 129 % kBlocks;
      ASSERT_EQ(Do(BlockOp::kWrite, kChunkBytes + block * kBlockBytes, kBlockBytes, fill),
                absl::OkStatus());
    }
  }
  absl::Status SetBudget(uint32_t percent) {
    SettingsUpdateRequest request;
    request.mutable_settings()->set_defragmentation_budget_percent(percent);
    return Call(request).status();
  }
  DiskDefragmentation Shown() {
    const GovernorStatusAnswer governor = GovernorOf(cluster());
    return governor.defragmentation().empty() ? DiskDefragmentation() : governor.defragmentation(0);
  }
  bool IsListedAsWork() {
    return std::ranges::contains(GovernorOf(cluster()).work(), "defragmentation",
                                 &GovernorStatusAnswer::Work::kind);
  }
  Ledger::AtRest Done() {
    const auto& disks = cluster().site().ledger.defragmented_at_rest();
    return disks.empty() ? Ledger::AtRest() : disks.begin()->second;
  }
};

TEST(DefragmentationTest, ItWaitsWhileClientsKeepTheDiskBusyAndThenShowsItsWork) {
  DefragmentationScene scene;
  scene.node(1).disks().front().disk.set_latency(
      [](const env::DeviceIo&) { return Duration::Millis(20); });
  scene.Fragment(7);
  EXPECT_EQ(scene.Shown().state(), DiskDefragmentation::DISK_BUSY);
  EXPECT_FALSE(scene.IsListedAsWork());
  EXPECT_EQ(scene.Done().copied_bytes, 0u);

  ASSERT_TRUE(scene.Await([&] { return scene.IsListedAsWork(); }));
  // Its own reads must not get it taken out as slow.
  ASSERT_TRUE(scene.Await([&] { return scene.Shown().done_bytes() > 0; }));
  EXPECT_EQ(scene.cluster().metadata().leader().live().room(101)->read_us(), 0u);
  EXPECT_EQ(scene.Shown().done_bytes() + scene.Shown().left_bytes(), scene.kAreaBytes);
  ASSERT_TRUE(scene.Await([&] { return scene.Shown().state() == DiskDefragmentation::DONE; }));
  EXPECT_EQ(scene.Done().copied_bytes, scene.kAreaBytes);
  EXPECT_NEAR(static_cast<double>(scene.Shown().budget_bytes() + scene.Done().written_bytes),
              2.0 * scene.kDiskBytes, 10'000);
  for (const int block : {0, 1, 500, 1023}) EXPECT_EQ(scene.Read(1, block), 7);
}

TEST(DefragmentationTest, NothingIsCopiedBeyondTheBudgetWhichCrashesDoNotRenew) {
  DefragmentationScene scene;
  for (int round = 1; scene.Shown().state() != DiskDefragmentation::BUDGET_SPENT; ++round) {
    ASSERT_LT(round, 80);
    ASSERT_FALSE(HasFailure());
    scene.Fragment(round);
    scene.Run(4);
    if (round % 16 != 0) continue;
    scene.Stop({1});
    scene.Start({1});
  }
  const uint64_t written_bytes = scene.Done().written_bytes;
  EXPECT_GT(written_bytes, scene.kDiskBytes * 18 / 10);
  EXPECT_LT(written_bytes, scene.kDiskBytes * 22 / 10);
  scene.Stop({1});
  scene.Start({1});
  scene.Fragment(99);
  scene.Run(30);
  EXPECT_EQ(scene.Shown().state(), DiskDefragmentation::BUDGET_SPENT);
  EXPECT_EQ(scene.Shown().left_bytes(), scene.kAreaBytes);
  EXPECT_FALSE(scene.IsListedAsWork());
  EXPECT_EQ(scene.Done().written_bytes, written_bytes);

  // The remedy that `governor status` gives.
  ASSERT_EQ(scene.SetBudget(1000), absl::OkStatus());
  for (int minute = 0; minute < 40 && scene.Done().written_bytes == written_bytes; ++minute)
    scene.Run(60);
  EXPECT_GT(scene.Done().written_bytes, written_bytes);
}

TEST(DefragmentationTest, ABudgetOfZeroTurnsItOffAndARestartForgetsNoFragments) {
  DefragmentationScene scene;
  ASSERT_EQ(scene.SetBudget(0), absl::OkStatus());
  EXPECT_FALSE(scene.SetBudget(1001).ok());
  scene.Run(3);
  scene.Fragment(7);
  scene.Stop({1});
  scene.Start({1});
  EXPECT_EQ(scene.Shown().state(), DiskDefragmentation::OFF);
  EXPECT_EQ(scene.Done().copied_bytes, 0u);
  ASSERT_EQ(scene.SetBudget(10), absl::OkStatus());
  scene.Run(10);
  EXPECT_EQ(scene.Done().copied_bytes, scene.kAreaBytes);
}

TEST(DefragmentationTest, ItBeginsWithItsFeatureLevel) {
  DefragmentationScene scene(model::kDefragmentationLevel - 1);
  scene.Fragment(7);
  scene.Run(10);
  EXPECT_FALSE(scene.SetBudget(20).ok());
  EXPECT_FALSE(GovernorOf(scene.cluster()).has_defragmentation_budget_percent());
  EXPECT_EQ(scene.Done().copied_bytes, 0u);
  metadata::Command raise;
  raise.mutable_raise_cluster_level()->set_to(model::kDefragmentationLevel);
  ASSERT_EQ(scene.cluster().metadata().Do(raise).status(), absl::OkStatus());
  scene.Run(10);
  EXPECT_EQ(scene.Done().copied_bytes, scene.kAreaBytes);
}

}  // namespace
}  // namespace storpool::sim
