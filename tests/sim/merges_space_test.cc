// Merges and space (design 9.15): the room that they need, and what the operator is told.
#include "tests/sim/merges_fixture.h"

namespace storpool::sim {
namespace {

TEST_F(MergesTest, WithoutRoomAFindingSaysSo) {
  RollBack();
  Write("db", 0, 100);
  room_blocks_ = -1000;
  scene_.Run(2);
  Delete("monday");
  scene_.Run(10);
  EXPECT_EQ(copied_bytes_, 0u);
  EXPECT_TRUE(absl::StartsWith(
      scene_.FindingOf("fill-waits").value_or(Finding()).text(),
      "volume db cannot be merged with its parents: disk 101 has no room for the copy"));
  Write("db", 100, 100);  // Now there is nothing to copy.
  ASSERT_TRUE(scene_.Await([&] { return DepthOf("db") == 0; }));
  EXPECT_EQ(scene_.FindingOf("fill-waits"), std::nullopt);
  ExpectAllRight();
}

TEST_F(MergesTest, EachDeletionFreesWhatWasSaid) {
  RollBack();
  Write("db", 0, 60);
  Snapshot("db", "wednesday");
  Write("db", 50, 30);
  for (const char* name : {"monday", "wednesday"}) ExpectFreedAsSaid(name, "db");
}

TEST_F(MergesTest, ASnapshotIsSaidToFreeTheDeletedParentsThatOnlyItReads) {
  CreateFull("image0");
  Freeze("image0");
  Clone(Update(1), "web");
  Write("web", 0, kBlocks);
  ExpectFreedAsSaid("image1", "web");
}

TEST_F(MergesTest, ASnapshotOfAMovingVolumeIsSaidToHoldItsFormerData) {
  AddTemplate("u");
  CreateLarge("db");
  LimitCopies(1 << 20);
  Move("db", "u");
  Snapshot("db", "hour");
  LimitCopies(1 << 30);
  scene_.Run(10);
  const std::vector<SpaceListAnswer::Holder> holders = Holders("db");
  EXPECT_TRUE(absl::StartsWith(
      std::ranges::find(holders, "former data", &SpaceListAnswer::Holder::kind)->note(),
      "read by snapshot hour"));
  ExpectFreedAsSaid("hour", "db");
}

TEST_F(MergesTest, MergesThatDoNotFitTogetherRunOneAfterAnother) {
  for (const char* name : {"db", "web"}) CreateLarge(name);
  LimitCopies(4 << 20);
  room_blocks_ = 20 * 256;
  scene_.Run(2);
  for (const char* name : {"db-monday", "web-monday"}) Delete(name);
  EXPECT_TRUE(scene_.Await([&] {
    EXPECT_LE(scene_.state().merges().size(), 1u);
    return DepthOf("db") + DepthOf("web") == 0;
  }));
}

TEST_F(MergesTest, AMergeLeavesAMoveItsRoom) {
  AddTemplate("u");
  for (const char* name : {"db", "web"}) CreateLarge(name);
  LimitCopies(4 << 20);
  room_blocks_ = 20 * 256;
  scene_.Run(2);
  Move("web", "u");
  Delete("db-monday");
  EXPECT_TRUE(scene_.Await([&] {
    EXPECT_TRUE(scene_.state().merges().empty() || DepthOf("web") == 0);
    return DepthOf("db") == 0;
  }));
}

TEST_F(MergesTest, AMergeWithoutRoomDoesNotHoldUpTheOneThatReplacesIt) {
  CreateLarge("gold");
  Freeze("gold");
  Clone("gold", "guest");
  scene_.Attach("guest");
  ASSERT_EQ(scene_.Do(BlockOp::kTrim, 0, 16 << 20, 0, "guest"), absl::OkStatus());
  LimitCopies(1 << 20);
  Delete("gold-monday");
  ASSERT_TRUE(scene_.Await([&] { return !scene_.state().merges().empty(); }));
  room_blocks_ = -1000;
  scene_.Run(2);
  Delete("gold");
  Rest();
  EXPECT_EQ(DepthOf("guest"), 0u);
}

TEST_F(MergesTest, AThinMoveHoldsUpNoRebase) {
  AddTemplate("u");
  CreateLarge("db");
  CreateLarge("web");
  VolumeUpdateRequest grow;
  grow.set_name("web");
  grow.set_size_bytes(uint64_t{100} << 30);
  Do(grow);
  LimitCopies(1 << 20);
  Move("web", "u");
  Rebase("db");
  EXPECT_FALSE(scene_.state().merges().empty());
}

TEST_F(MergesTest, ARebaseIsRefusedWhileItsCopyCannotBeMeasured) {
  RollBack();
  scene_.Stop({1});
  VolumeRebaseRequest rebase;
  rebase.set_name("db");
  EXPECT_TRUE(absl::IsUnavailable(scene_.Call(rebase).status()));
  EXPECT_TRUE(scene_.state().merges().empty());
}

TEST_F(MergesTest, GuestsThatRollBackOftenStayOnTheirOwnImage) {
  CreateFull("base");
  Freeze("base");
  for (const char* name : {"old1", "old2", "old3", "old4", "app"}) Clone("base", name);
  Write("app", 0, 100);
  Freeze("app");
  for (const char* name : {"new1", "new2", "guest"}) Clone("app", name);
  for (int i = 0; i < 9; ++i) {
    for (const char* name : {"a", "b"}) Snapshot("guest", absl::StrCat(name, i));
    Revert("guest", absl::StrCat("a", i));
  }
  Rest();
  EXPECT_EQ(copied_bytes_, 0u);
}

TEST_F(MergesTest, ASnapshotIsSaidToFreeWhatTheMergeAfterItsDeletionFrees) {
  CreateFull("db");
  Snapshot("db", "monday");
  Write("db", 0, 10);
  Snapshot("db", "tuesday");
  Revert("db", "monday");
  Delete("monday");
  Write("db", 0, 100);
  ExpectFreedAsSaid("tuesday", "db");
  Snapshot("db", "wednesday");
  Snapshot("db", "thursday");
  Revert("db", "wednesday");
  Write("db", 0, 5);
  Snapshot("db", "hour");
  for (const char* name : {"wednesday", "thursday"}) Delete(name);
  Write("db", 3, 100);
  ExpectFreedAsSaid("hour", "db");
}

TEST_F(MergesTest, ARebaseThatDoesNotFitIsRefused) {
  CreateLarge("db");
  room_blocks_ = 11 * 256;
  scene_.Run(2);
  VolumeRebaseRequest rebase;
  rebase.set_name("db");
  const absl::Status refusal = scene_.Call(rebase).status();
  EXPECT_TRUE(absl::StartsWith(refusal.message(), "volume db must copy 12 MiB")) << refusal;
  EXPECT_TRUE(scene_.state().merges().empty());
  room_blocks_ = 13 * 256;
  scene_.Run(2);
  Do(rebase);
  EXPECT_TRUE(scene_.Await([&] { return DepthOf("db") == 0; }));
}

TEST_F(MergesTest, TheDensePartOfAThinVolumeIsMeasured) {
  scene_.Create("thin", "t", uint64_t{1} << 40);
  images_["thin"];
  scene_.Attach("thin");
  for (uint64_t gib = 0; gib < 1024; gib += 2) {  // as a file system spreads its tables
    ASSERT_EQ(scene_.Do(BlockOp::kWrite, gib << 30, kBlockBytes, 1, "thin"), absl::OkStatus());
  }
  for (uint64_t mib = 0; mib < 30; ++mib) {
    ASSERT_EQ(scene_.Do(BlockOp::kWrite, 7 * kChunkBytes + (mib << 20), 1 << 20, 1, "thin"),
              absl::OkStatus());
  }
  scene_.Detach("thin");
  Freeze("thin");
  Clone("thin", "db");
  room_blocks_ = 31 * 256;
  scene_.Run(2);
  VolumeRebaseRequest rebase;
  rebase.set_name("db");
  EXPECT_TRUE(absl::IsResourceExhausted(scene_.Call(rebase).status()));
  room_blocks_ = 33 * 256;
  scene_.Run(2);
  Do(rebase);
}

TEST_F(MergesTest, AGuestThatRevertsTwiceToOneSnapshotGetsNoCopyOfItsImage) {
  CreateFull("image0");
  Freeze("image0");
  for (uint32_t generation = 1; generation <= 4; ++generation) Update(generation, false);
  for (const std::string guest : {"one", "two", "three"}) Clone("image4", guest);
  for (const std::string guest : {"one", "two", "three"}) {
    for (int i = 0; i < 8; ++i) {
      for (const char* name : {"a", "b"}) Snapshot(guest, absl::StrCat(guest, name, i));
      Revert(guest, absl::StrCat(guest, "a", i));
      if (i != 1) continue;
      Snapshot(guest, guest + "-try");
      Revert(guest, guest + "a1");
    }
    Rest();
  }
  EXPECT_LE(copied_bytes_, uint64_t{4} * kBlocks / 100 * kBlockBytes);
}

TEST_F(MergesTest, AShorterRowIsMergedIfTheWholeDoesNotFit) {
  CreateLarge("db");
  room_blocks_ = 1;
  scene_.Run(2);
  Delete("db-monday");
  for (const char* name : {"one", "two"}) Snapshot("db", name);
  Revert("db", "one");
  for (const char* name : {"one", "two"}) Delete(name);
  scene_.Attach("db");
  ASSERT_EQ(scene_.Do(BlockOp::kTrim, 0, 4 << 20, 0, "db"), absl::OkStatus());
  EXPECT_TRUE(scene_.Await([&] { return DepthOf("db") == 1; }));
  EXPECT_EQ(copied_bytes_, 0u);
}

TEST_F(MergesTest, AnImageIsUpdatedAHundredTimesWithoutRoomForItsCopy) {
  CreateFull("image0");
  Freeze("image0");
  room_blocks_ = kBlocks / 10;
  scene_.Run(2);
  for (uint32_t generation = 1; generation <= 100; ++generation) {
    ASSERT_NO_FATAL_FAILURE(Update(generation)) << generation;
    scene_.Run(1);
  }
  ExpectAllRight();
}

TEST_F(MergesTest, ARebaseCountsTheCopyOfItsOwnMove) {
  AddTemplate("other");
  CreateLarge("db");
  LimitCopies(1 << 20);
  Move("db", "other");
  Snapshot("db", "hourly");
  room_blocks_ = 20 * 256;
  scene_.Run(2);
  VolumeRebaseRequest rebase;
  rebase.set_name("db");
  EXPECT_TRUE(absl::IsResourceExhausted(scene_.Call(rebase).status()));
}

TEST_F(MergesTest, AnImageIsSaidToFreeWhatAMergeThroughADeletedSnapshotFrees) {
  CreateFull("image");
  Freeze("image");
  Clone("image", "db");
  Write("db", 0, 2);
  for (const char* name : {"one", "two"}) Snapshot("db", name);
  Revert("db", "one");
  for (const char* name : {"one", "two"}) Delete(name);
  Write("db", 2, kBlocks - 2);
  ExpectFreedAsSaid("image", "db");
}

TEST_F(MergesTest, TheNearImageIsShortenedAlthoughTheFirstHasMoreGuests) {
  CreateFull("image0");
  Freeze("image0");
  for (int i = 0; i < 5; ++i) Clone("image0", absl::StrCat("old", i));
  for (uint32_t generation = 1; generation <= 8; ++generation) Update(generation, false);
  for (const char* guest : {"one", "two"}) Clone("image8", guest);
  for (const std::string guest : {"one", "two"}) {
    Snapshot(guest, guest + "-monday");
    Snapshot(guest, guest + "-tuesday");
    Revert(guest, guest + "-monday");
    Rest();
  }
  EXPECT_EQ(DepthOf("image8"), 1u);
  EXPECT_EQ(copied_bytes_, uint64_t{7} * kBlocks / 100 * kBlockBytes);
}

}  // namespace
}  // namespace storpool::sim
