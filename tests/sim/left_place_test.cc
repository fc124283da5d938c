// After a move, only older snapshots need the place that the volume has left.
#include <vector>

#include "gtest/gtest.h"
#include "tests/sim/moves_fixture.h"

namespace storpool::sim {
namespace {

// A snapshot is taken during a move, or else during its return. It keeps the place that is left.
class LeftPlaceTest : public MovesTest, public testing::WithParamInterface<bool> {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
    scene_.WriteRound(2, "m");
    ASSERT_EQ(GetParam() ? Cancel() : absl::OkStatus(), absl::OkStatus());
    Snapshot("during");
    ASSERT_TRUE(AwaitCopies());
    ASSERT_EQ(Shown().source_kept_by().size(), 1);
  }
  static std::vector<int> Left() { return GetParam() ? std::vector{3, 4} : std::vector{1, 2}; }
};

TEST_P(LeftPlaceTest, OnlyTheSnapshotNeedsIt) {
  Snapshot("after");
  scene_.Stop(Left());
  ExpectWhole();
  EXPECT_EQ(Shown("during").status(), "down");
  ASSERT_EQ(scene_.Do(block::BlockOp::kWrite, 3 * kChunkBytes + kMib, 512, 9, "m"),
            absl::OkStatus());
  ASSERT_EQ(RevertTo("after"), absl::OkStatus());
  ExpectWhole();
  VolumeCreateRequest clone;
  clone.set_name("clone");
  clone.set_parent("after");
  ASSERT_EQ(scene_.Call(clone).status(), absl::OkStatus());
  scene_.Attach("clone");
  ExpectWhole("clone");
  const uint64_t lineage = Get().lineage();
  ASSERT_EQ(MoveTo("third"), absl::OkStatus());
  ASSERT_NE(Get().lineage(), lineage);
  ASSERT_TRUE(AwaitCopies());
  ExpectWhole();
}

TEST_P(LeftPlaceTest, ItsRecoveryLeavesTheVolumeAlone) {
  EXPECT_EQ(Lose(Left()).name(), "");
  EXPECT_EQ(scene_.Preview("during").loss(), RecoverAnswer::RANGES);
  ASSERT_NO_FATAL_FAILURE(RecoverOnThird(GetParam() ? "new" : "old"));
  ExpectWhole();
}

TEST_P(LeftPlaceTest, ARevertToTheSnapshotCopiesAgain) {
  VolumeRebaseRequest rebase;
  rebase.set_name("during");
  rebase.set_snapshot(true);
  EXPECT_TRUE(Says(scene_.Call(rebase).status(), "needs its parent"));
  scene_.WriteRound(3, "m");
  ASSERT_EQ(RevertTo("during"), absl::OkStatus());
  ExpectWhole();
  ASSERT_TRUE(AwaitCopies());
  scene_.Stop(Left());
  ExpectWhole();
}

INSTANTIATE_TEST_SUITE_P(Returns, LeftPlaceTest, testing::Bool());

TEST_F(MovesTest, ARecoveryFromAMirrorThatMissedTheCopyCopiesAgain) {
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  scene_.WriteRound(2, "m");
  Snapshot("during");
  scene_.Stop({3});
  ASSERT_TRUE(AwaitCopies());
  scene_.Stop({4});
  scene_.Start({3});
  scene_.Forget(Disk(4));
  ASSERT_NO_FATAL_FAILURE(RecoverOnThird("new"));
  scene_.Detach("m");
  scene_.Attach("m");
  EXPECT_EQ(ReadAt(kBulkAt + kBulkBytes - kBlockBytes), 77);
  ASSERT_TRUE(AwaitCopies());
  scene_.Stop({1, 2});
  ExpectWhole();
}

class OldLevelMovesTest : public MovesTest {
 protected:
  OldLevelMovesTest() : MovesTest(model::kCancelMoveLevel - 1) {}
};

TEST_F(OldLevelMovesTest, AFinishedMoveStopsNeedingItsSourceWhenTheLevelIsRaised) {
  WriteBulk();
  Limit(kMib);
  ASSERT_EQ(MoveTo("new"), absl::OkStatus());
  scene_.WriteRound(2, "m");
  Snapshot("during");
  ASSERT_TRUE(AwaitCopies());
  scene_.Stop({1, 2});
  EXPECT_EQ(Shown().status(), "down");
  scene_.Start({1, 2});
  ASSERT_EQ(scene_.Call(ClusterLevelRaiseRequest()).status(), absl::OkStatus());
  scene_.Stop({1, 2});
  ExpectWhole();
}

}  // namespace
}  // namespace storpool::sim
