// Merges in a whole cluster (design 9.15): what a hundred rounds of updates and reverts store, copy
// and read, and rebases beside snapshots.
#include <deque>

#include "lib/placement/locate.h"
#include "tests/sim/merges_fixture.h"

namespace storpool::sim {
namespace {

TEST_F(MergesTest, AHundredUpdatesOfAnImage) {
  CreateFull("image0");
  Freeze("image0");
  for (uint32_t generation = 1; generation <= 100 && !HasFailure(); ++generation) {
    Update(generation);
    Rest();
    EXPECT_LE(StoredBlocks(), DistinctBlocks() * 12 / 10) << generation;
  }
  RecordProperty("copied_percent", static_cast<int>(copied_bytes_ * 100 / kBlockBytes / kBlocks));
  EXPECT_LE(copied_bytes_, uint64_t{15} * kBlocks * kBlockBytes);
  ExpectAllRight();
  ExpectFreeClonesOf("image100");
}

TEST_F(MergesTest, AHundredUpdatesWithAGuestOfEachAndTheTrash) {
  SettingsUpdateRequest trash;
  trash.mutable_settings()->set_trash_retention_seconds(86400);
  Do(trash);
  CreateFull("image0");
  Freeze("image0");
  for (uint32_t generation = 1; generation <= 100 && !HasFailure(); ++generation) {
    Clone(Update(generation), absl::StrCat("guest", generation));
  }
  Rest();
  RecordProperty("stored_percent", static_cast<int>(StoredBlocks() * 100 / kBlocks));
  EXPECT_LE(StoredBlocks(), (2 + 100 / 8) * kBlocks);
  for (const char* name : {"guest1", "guest9", "guest10", "guest55", "image100"}) ExpectRight(name);
  ExpectFreeClonesOf("image100");
}

TEST_F(MergesTest, AHundredRevertsUnderARotation) {
  CreateFull("db");
  std::deque<std::string> hours;
  Random random(1);
  for (int round = 0; round < 100 && !HasFailure(); ++round) {
    for (int hour = 0; hour < 2; ++hour) {
      Write("db", static_cast<uint32_t>(random.Below(kBlocks)), kBlocks / 20);
      Snapshot("db", hours.emplace_back(absl::StrCat("hour", round, "-", hour)));
      if (hours.size() <= 4) continue;
      Delete(hours.front());
      hours.pop_front();
    }
    Revert("db", hours[hours.size() - 2]);
    if (round % 10 != 9) continue;
    Rest();
    EXPECT_LE(StoredBlocks(), DistinctBlocks() * 12 / 10) << round;
  }
  ExpectAllRight();
  ExpectFreeClonesOf(hours.back());
}

TEST_F(MergesTest, AHundredRoundsOfEverything) {
  Random random(1 + static_cast<uint64_t>(GTEST_FLAG_GET(random_seed)));
  const auto pick = [&](bool snapshot) {
    std::vector<std::string> names;
    for (const auto& [name, image] : images_) {
      if (Get(name).snapshot() == snapshot) names.push_back(name);
    }
    // The newest more often, so that rows grow.
    return random.OneIn(1, 2) ? names.back() : names[random.Below(names.size())];
  };
  AddTemplate("u");
  CreateFull("o0");
  for (int round = 1000; round < 1100 && !HasFailure(); ++round) {
    const std::string volume = pick(false), name = absl::StrCat("o", round);
    Write(volume, static_cast<uint32_t>(random.Below(kBlocks)),
          static_cast<uint32_t>(1 + random.Below(40)), /*trims=*/random.OneIn(1, 4));
    Snapshot(volume, name + "s");
    const std::string snapshot = pick(true);
    if (Get(snapshot).on_volume() == Get(volume).id()) Revert(volume, snapshot);
    if (random.OneIn(1, 20)) Rebase(pick(random.OneIn(1, 2)));
    if (random.OneIn(1, 4)) Move(volume, random.OneIn(1, 2) ? "t" : "u");
    Clone(snapshot, name);
    if (random.OneIn(3, 4)) Delete(volume);
    if (random.OneIn(4, 5)) Delete(pick(true));
  }
  Snapshot(pick(false), "z");
  Rest();
  ExpectAllRight();
  Rest();
  ExpectFreeClonesOf("z");
}

TEST_F(MergesTest, NoMoveIsRefusedHoweverFastTheyCome) {
  AddTemplate("u");
  CreateFull("db");
  for (int i = 0; i < 80 && !HasFailure(); ++i) {
    Snapshot("db", absl::StrCat("hour", i));
    if (i >= 3) Delete(absl::StrCat("hour", i - 3));
    Move("db", i % 2 == 0 ? "u" : "t");
  }
  Rest();
  ExpectAllRight();
}

TEST_F(MergesTest, WhatALargeThinVolumeFreesIsFoundFromASample) {
  constexpr uint64_t kChunks = 300, kStride = 100;
  scene_.Create("big", "t", kChunks * kStride * kChunkBytes);
  const auto write = [&](uint64_t blocks_per_chunk) {
    scene_.Attach("big");
    for (uint64_t i = 0; i < kChunks; ++i) {
      ASSERT_EQ(scene_.Do(BlockOp::kWrite, i * kStride * kChunkBytes,
                          blocks_per_chunk * kBlockBytes, 1, "big"),
                absl::OkStatus());
    }
    scene_.Detach("big");
  };
  write(8);
  images_["big"];
  Snapshot("big", "monday");
  Snapshot("big", "tuesday");
  Revert("big", "monday");
  Delete("tuesday");
  Delete("monday");
  write(1);
  Rest();
  EXPECT_EQ(copied_bytes_, 0u);
  write(2);
  Rest();
  EXPECT_EQ(copied_bytes_, kChunks * 6 * kBlockBytes);
  EXPECT_EQ(StoredBlocks(), kChunks * 8);
}

TEST_F(MergesTest, TheGovernorShowsAndLimitsAMerge) {
  CreateLarge("db");
  LimitCopies(1 << 20);
  Delete("db-monday");
  const auto is_shown = [&] {
    return std::ranges::contains(scene_.Call(GovernorStatusRequest()).value().work(), "merge",
                                 &GovernorStatusAnswer::Work::kind);
  };
  scene_.Run(6);
  EXPECT_TRUE(is_shown());
  LimitCopies(1 << 30);
  Rest();
  EXPECT_FALSE(is_shown());
  EXPECT_EQ(DepthOf("db"), 0u);
}

TEST_F(MergesTest, AMergeLeavesAClientThatStandsStill) {
  CreateLarge("db");
  LimitCopies(1 << 20);
  Delete("db-monday");
  const auto client = [&] {
    return scene_.state().merges().empty() ? 0 : scene_.state().merges().begin()->second.client();
  };
  ASSERT_TRUE(scene_.Await([&] { return client() != 0; }));
  SimClient& busy = client() == RecoveryScene::kClient ? scene_.cluster().more_clients().front()
                                                       : scene_.cluster().client();
  busy.StandStill(true);
  LimitCopies(1 << 30);
  EXPECT_TRUE(scene_.Await([&] { return DepthOf("db") == 0; }));
  busy.StandStill(false);
  scene_.Run(5);
  EXPECT_EQ(StoredBlocks(), 16 * 256u);
}

TEST_F(MergesTest, NoCloneIsRefusedHoweverFastTheyCome) {
  CreateFull("image0");
  Freeze("image0");
  size_t deepest = 0;
  for (int i = 1; i <= 80 && !HasFailure(); ++i) {
    Clone(absl::StrCat("image", i - 1), absl::StrCat("image", i));
    Freeze(absl::StrCat("image", i));
    deepest = std::max(deepest, DepthOf(absl::StrCat("image", i)));
  }
  EXPECT_EQ(deepest, kForeignParentsMax);
  Rest();
  ExpectRight("image80");
  EXPECT_EQ(StoredBlocks(), kBlocks);
}

TEST_F(MergesTest, AnImageIsShortenedOnceForAllOfItsGuests) {
  CreateFull("image0");
  Freeze("image0");
  for (uint32_t generation = 1; generation <= 8; ++generation) Update(generation, false);
  for (int i = 0; i < 5; ++i) Clone("image8", absl::StrCat("guest", i));
  for (int i = 0; i < 5; ++i) {
    Freeze(absl::StrCat("guest", i));
    Clone(absl::StrCat("guest", i), absl::StrCat("child", i));
    Rest();
  }
  EXPECT_EQ(DepthOf("image8"), 1u);
  EXPECT_EQ(copied_bytes_, uint64_t{7} * kBlocks / 100 * kBlockBytes);
  ExpectAllRight();
}

TEST_F(MergesTest, BoundImagesGoWithTheLastGuestAlsoAfterMerges) {
  CreateFull("image0");
  Freeze("image0");
  for (uint32_t generation = 0; generation <= 25; ++generation) {
    if (generation > 0) Update(generation, false);
    VolumeUpdateRequest bind;
    bind.set_name(absl::StrCat("image", generation));
    bind.set_snapshot(true);
    bind.set_bind(true);
    Do(bind);
  }
  Clone("image25", "guest");
  Rest();
  EXPECT_FALSE(Get("image5").deleted());
  Delete("guest");
  Rest();
  EXPECT_EQ(StoredBlocks(), 0u);
}

TEST_F(MergesTest, AMergeIsDueWhenItFreesASixthOfWhatItCopies) {
  RollBack();
  Delete("monday");
  Write("db", 0, kBlocks / 7);
  Rest();
  EXPECT_EQ(copied_bytes_, 0u);
  EXPECT_EQ(Holders("db").front().kind(), "deleted snapshot");
  EXPECT_TRUE(absl::StartsWith(Holders("db").front().note(), "read by volume db; it is merged"));
  Write("db", kBlocks / 7, 1, /*trims=*/true);
  Rest();
  EXPECT_EQ(DepthOf("db"), 0u);
  EXPECT_EQ(StoredBlocks(), kBlocks - 1);
  ExpectAllRight();
}

TEST_F(MergesTest, OnlyWhatADeletedSnapshotHasItselfIsCopied) {
  CreateFull("db");
  Snapshot("db", "sunday");
  Write("db", 0, 20);
  Write("db", 20, 5, /*trims=*/true);
  Snapshot("db", "monday");
  Snapshot("db", "tuesday");
  Revert("db", "monday");
  Write("db", 0, 10);
  Delete("tuesday");
  Delete("monday");
  Rest();
  EXPECT_EQ(copied_bytes_, uint64_t{10} * kBlockBytes);
  EXPECT_EQ(StoredBlocks(), DistinctBlocks());
  ExpectAllRight();
}

// The copy has the higher version, and lies in the older layer.
TEST_F(MergesTest, ALateCopyLosesToAnEarlierWriteWhenTheirLayersAreMerged) {
  RollBack();
  Snapshot("db", "before");
  Write("db", 0, 50);
  Write("db", 50, 5, /*trims=*/true);
  Snapshot("db", "after");
  SnapshotChangesRequest changes;
  changes.set_snapshot("after");
  changes.set_since("before");
  const std::string ranges = scene_.Call(changes).value().ranges(0).ShortDebugString();
  Rebase("after");
  Rest();
  EXPECT_EQ(DepthOf("db"), 0u);
  EXPECT_EQ(scene_.Call(changes).value().ranges(0).ShortDebugString(), ranges);
  Delete("monday");
  ExpectAllRight();
  Delete("before");
  Rest();
  EXPECT_EQ(StoredBlocks(), DistinctBlocks());
  EXPECT_TRUE(scene_.Heals());
  ExpectAllRight();
}

class MergesOfMirrorsTest : public MergesTest {
 protected:
  MergesOfMirrorsTest() : MergesTest(model::kMergesLevel, /*nodes=*/3) {}
};

TEST_F(MergesOfMirrorsTest, AMirrorThatMissedAMergeCatchesUpAndIsNamedMeanwhile) {
  RollBack();
  Snapshot("db", "before");
  Write("db", 0, 50);
  scene_.Stop({3});
  Rebase("db");
  scene_.Run(10);
  EXPECT_GT(copied_bytes_, 0u);
  EXPECT_EQ(DepthOf("db"), 1u);
  EXPECT_EQ(scene_.FindingOf("fill-waits").value_or(Finding()).text(),
            "volume db cannot be made independent: its chains lack mirrors");
  Delete("before");
  scene_.Run(2);
  const TaskListAnswer work = scene_.Call(TaskListRequest()).value();
  EXPECT_TRUE(std::ranges::contains(work.tasks(), "disk 301 of node 3", &Task::waits_for));
  scene_.Start({3});
  EXPECT_TRUE(scene_.Await([&] { return DepthOf("db") == 0; }));
  EXPECT_TRUE(scene_.Heals());
  ExpectAllRight();
}

TEST_F(MergesOfMirrorsTest, MergesThatWaitForAMirrorHoldUpNoOthers) {
  for (const std::string name : {"v1", "v2", "v3", "v4"}) CreateLarge(name);
  LimitCopies(1 << 20);
  for (const std::string name : {"v1", "v2", "v3", "v4"}) Delete(name + "-monday");
  ASSERT_TRUE(scene_.Await([&] { return scene_.state().merges().size() == 4; }));
  scene_.Stop({3});
  AddTemplate("single");
  scene_.Create("image0", "single");
  images_["image0"];
  Freeze("image0");
  Clone("image0", "guest");
  Delete("image0");
  EXPECT_TRUE(scene_.Await([&] { return DepthOf("guest") == 0; }));
}

// With a range of "db" that was lost before its snapshot "monday", to which it has gone back.
class MergesOfLostRangesTest : public MergesTest {
 protected:
  MergesOfLostRangesTest() : MergesTest(model::kMergesLevel, /*nodes=*/3, /*copies=*/1) {}

  void SetUp() override {
    scene_.Create("db", "t", kBlockBytes);
    images_["db"];
    Snapshot("db", "sunday");
    Write("db", 0, 1);
    const uint32_t chain = scene_.state().ChainsOfTable(
        scene_.state().FindLine(Get("db").lineage())->table())[placement::Locate(
        LineageId(Get("db").lineage()), ChunkIndex(0), kAllChains)];
    const uint32_t disk = scene_.state().FindChain(chain)->desired(0);
    scene_.Stop({static_cast<int>(disk / 100)});
    scene_.Forget(disk);
    ASSERT_EQ(scene_.Recover(), absl::OkStatus());
    scene_.Run(5);
    for (const char* name : {"monday", "tuesday"}) Snapshot("db", name);
    Revert("db", "monday");
    for (const char* name : {"monday", "tuesday"}) Delete(name);
  }
  void ExpectLostUntilOverwritten(size_t depth_after) {
    scene_.Run(20);
    scene_.Attach("db");
    EXPECT_EQ(scene_.Read(0, 0, "db"), RecoveryScene::kIoError);
    scene_.Detach("db");
    Write("db", 0, 1);
    const uint32_t parent_layer = scene_.state().FindLine(Get("db").lineage())->parent_layer();
    EXPECT_TRUE(scene_.Await([&] {
      return DepthOf("db") == depth_after &&
             scene_.state().FindLine(Get("db").lineage())->parent_layer() != parent_layer;
    }));
  }
};

TEST_F(MergesOfLostRangesTest, TheWholeParentIsMergedOnlyOnceItIsOverwritten) {
  Delete("sunday");
  ExpectLostUntilOverwritten(0);
}

TEST_F(MergesOfLostRangesTest, NoMergeOntoABaseUncoversOlderData) { ExpectLostUntilOverwritten(1); }

TEST_F(MergesOfMirrorsTest, NoMergeBeginsOrEndsWhileAMirrorIsAway) {
  for (const char* name : {"db", "web"}) CreateLarge(name);
  LimitCopies(1 << 20);
  Delete("db-monday");
  ASSERT_TRUE(scene_.Await([&] { return !scene_.state().merges().empty(); }));
  scene_.Stop({3});
  Delete("web-monday");
  LimitCopies(1 << 30);
  scene_.Run(20);
  EXPECT_EQ(DepthOf("db") + DepthOf("web"), 2u);
  EXPECT_EQ(scene_.state().merges().size(), 1u);
  EXPECT_TRUE(absl::EndsWith(scene_.FindingOf("fill-waits").value_or(Finding()).text(),
                             "its chains lack mirrors"));
  scene_.Start({3});
  EXPECT_TRUE(scene_.Await([&] { return DepthOf("db") + DepthOf("web") == 0; }));
}

class MergesOfReleasesTest : public MergesTest {
 protected:
  MergesOfReleasesTest() : MergesTest(model::kMergesLevel - 1) {}
};

TEST_F(MergesOfReleasesTest, LongRowsAreShortenedOnceTheLevelIsRaised) {
  CreateFull("image0");
  Freeze("image0");
  for (uint32_t generation = 1; generation <= 15; ++generation) Update(generation);
  scene_.Run(10);
  EXPECT_EQ(DepthOf("image15"), 15u);
  RaiseLevel();
  Rest();
  ExpectFreeClonesOf("image15");
  ExpectAllRight();
}

TEST_F(MergesOfReleasesTest, TheSixteenthCloneIsCopiedWholeOnlyUntilTheLevelIsRaised) {
  CreateFull("image0");
  Freeze("image0");
  for (uint32_t generation = 1; generation <= 15; ++generation) Update(generation);
  Clone("image15", "early");
  EXPECT_TRUE(scene_.Await([&] { return DepthOf("early") == 0; }));
  LimitCopies(1 << 20);
  Clone("image15", "late");
  ASSERT_TRUE(scene_.state().fills().contains(Get("late").lineage()));
  RaiseLevel();
  EXPECT_FALSE(scene_.state().fills().contains(Get("late").lineage()));
  LimitCopies(1 << 30);
  Rest();
  EXPECT_GT(DepthOf("late"), 0u);
  ExpectAllRight();
}

}  // namespace
}  // namespace storpool::sim
