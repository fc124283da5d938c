// Locked disks and the rotation of the secret.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/aging.h"
#include "lib/sim/key_changes.h"

namespace storpool::sim {
namespace {

class KeysTest : public testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(SetUpAged(cluster_), absl::OkStatus()); }
  bool HasFinding(const std::string& kind) {
    return std::ranges::count(StatusOf(cluster_).findings(), kind, &Finding::kind) > 0;
  }

  Cluster cluster_{{.seed = 1,
                    .level = model::kClusterLevelMax,
                    .encrypted = true,
                    .keyrings = true,
                    .seams = {}}};
};

TEST_F(KeysTest, ALockedDiskReturnsWithTheKeyServer) {
  cluster_.load().Run(true);
  cluster_.site().key_server_is_up = false;
  SimNode& node = *cluster_.nodes().back();
  node.Crash(/*power_lost=*/true);
  node.Start();
  cluster_.Await(Duration::Seconds(10), [] { return false; });
  EXPECT_TRUE(HasFinding("disk-locked"));
  cluster_.load().Run(false);
  cluster_.Await(Duration::Seconds(200), [] { return false; });
  cluster_.site().key_server_is_up = true;
  EXPECT_TRUE(cluster_.Await(Duration::Seconds(32), [&] { return !node.chains().empty(); }));
  EXPECT_EQ(AwaitHealthyStatus(cluster_), absl::OkStatus());
  EXPECT_TRUE(StatusOf(cluster_).findings().empty()) << StatusOf(cluster_).DebugString();
  EXPECT_EQ(cluster_.load().verdict(), absl::OkStatus());
}

// The locked disk may be the only one that knows the newest members of a chain.
TEST_F(KeysTest, ARestoreWaitsForALockedDisk) {
  cluster_.metadata().TakeImage();
  SimNode& node = *cluster_.nodes().back();
  cluster_.site().key_server_is_up = false;
  node.Crash(/*power_lost=*/true);
  node.Start();
  cluster_.Await(Duration::Seconds(10), [] { return false; });
  cluster_.metadata().RollBackAll();
  cluster_.metadata().Start();
  cluster_.Await(Duration::Seconds(30), [] { return false; });
  EXPECT_TRUE(HasFinding("restoring"));
  cluster_.site().key_server_is_up = true;
  EXPECT_TRUE(cluster_.Await(Duration::Seconds(40), [&] {
    return !cluster_.metadata().leader().state().cluster().restoring();
  }));
}

TEST_F(KeysTest, MetadataFromBeforeARotationReportsNoHostAsPending) {
  KeyChanges changes(cluster_, 1);
  cluster_.set_look([&changes] { changes.Look(); });
  const auto rotate = [&](uint64_t times) {
    changes.StartRotations();
    cluster_.Await(Duration::Seconds(10), [&] { return changes.rotations() == times; });
    return changes.FinishRotations();
  };
  ASSERT_EQ(rotate(1), absl::OkStatus());
  cluster_.metadata().TakeImage();
  ASSERT_EQ(rotate(2), absl::OkStatus());
  cluster_.set_look(nullptr);
  cluster_.metadata().RollBackAll();
  cluster_.Heal();
  cluster_.Await(Duration::Seconds(10), [] { return false; });
  EXPECT_TRUE(cluster_.metadata().leader().live().node(1).up);
  EXPECT_FALSE(HasFinding("secret-rotation"));
}

}  // namespace
}  // namespace storpool::sim
