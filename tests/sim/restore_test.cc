// Restores and rollbacks that continue from the whole state on the disks.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "lib/sim/restore_checker.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

class RestoreTest : public testing::Test {
 protected:
  // All have registered at a lower level, which records less of them.
  void SetUp() override {
    metadata().CrashAll(/*power_lost=*/false);
    metadata().Start();
    scene_.Run(5);
  }
  SimMetadata& metadata() { return scene_.cluster().metadata(); }
  void MakeGroup(const std::string& name) {
    PlacementGroupUpdateRequest request;
    request.set_name(name);
    ASSERT_EQ(scene_.Call(request).status(), absl::OkStatus());
  }
  bool HasGroup(const std::string& name) { return scene_.state().FindGroup(name) != nullptr; }
  void ExpectStateOf(size_t nodes) {
    checker_.Expect(NewestState::AwaitOnDisks(scene_.cluster(), nodes).value());
  }
  void AwaitEndOfRestoreMode() {
    const auto is_restoring = [this] { return scene_.state().cluster().restoring(); };
    ASSERT_TRUE(scene_.Await(is_restoring));
    ASSERT_TRUE(scene_.Await([&] { return !is_restoring(); }));
    EXPECT_EQ(checker_.verdict(), absl::OkStatus());
  }

  RecoveryScene scene_{{.level = model::kWholeCopyLevel}};
  RestoreChecker checker_{metadata()};
};

TEST_F(RestoreTest, OneNodeWithTheLastChangesIsEnoughEvenIfItReturnsLast) {
  const std::string backup = metadata().Backup();
  scene_.Create("later");
  scene_.Attach("later");
  scene_.WriteRound(1, "later");
  ASSERT_TRUE(NewestState::AwaitOnDisks(scene_.cluster(), 3).ok());
  for (const int id : {1, 2}) scene_.node(id).Crash(/*power_lost=*/true);
  MakeGroup("last");
  ExpectStateOf(1);
  scene_.node(3).Crash(/*power_lost=*/true);
  metadata().Restore(backup);
  metadata().Start();
  for (const int id : {1, 2}) scene_.node(id).Start();
  scene_.Run(20);
  EXPECT_TRUE(scene_.state().FindVolume("later").ok());
  EXPECT_FALSE(HasGroup("last"));
  MakeGroup("meanwhile");
  scene_.node(3).Start();
  ASSERT_TRUE(scene_.Await([this] { return HasGroup("last"); }));
  EXPECT_EQ(checker_.verdict(), absl::OkStatus());
  EXPECT_TRUE(HasGroup("meanwhile"));
  ASSERT_TRUE(scene_.Await([this] { return !scene_.state().cluster().restoring(); }));
  EXPECT_TRUE(scene_.Heals());
  EXPECT_TRUE(scene_.Holds({1}, "later"));
}

// A copy that it got now would have a higher version than that of the lost change.
TEST_F(RestoreTest, ARollbackThatFirstMeetsANodeWhichKnowsNoBetterLosesNothing) {
  scene_.Stop({1});
  scene_.Run(10);
  metadata().CrashAll(/*power_lost=*/false);
  metadata().Start();
  scene_.Run(10);
  metadata().TakeImage();
  MakeGroup("last");
  ExpectStateOf(2);
  scene_.cluster().client().Crash();
  scene_.cluster().more_clients().front().Crash();
  for (const int id : {2, 3}) scene_.node(id).Crash(/*power_lost=*/true);
  metadata().RollBackAll();
  metadata().Start();
  scene_.node(1).Start();
  ASSERT_TRUE(scene_.Await([this] { return metadata().leader().live().node(1).up; }));
  MakeGroup("unaware");
  scene_.Run(1);
  scene_.cluster().Heal();
  AwaitEndOfRestoreMode();
  EXPECT_TRUE(HasGroup("last"));
}

TEST_F(RestoreTest, TheSameBackupCanBeRestoredAgain) {
  const std::string backup = metadata().Backup();
  for (const int round : {2, 3, 4}) {
    MakeGroup("round-" + std::to_string(round));
    scene_.WriteRound(round);
    ExpectStateOf(3);
    metadata().Restore(backup);
    metadata().Start();
    AwaitEndOfRestoreMode();
    ASSERT_TRUE(scene_.Heals());
  }
  EXPECT_TRUE(scene_.Holds({1, 2, 3, 4}));
}

}  // namespace
}  // namespace storpool::sim
