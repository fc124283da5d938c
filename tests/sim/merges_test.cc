// Merges in a whole cluster (design 9.15): what a hundred rounds of updates and reverts store, copy
// and read; rebases beside snapshots; and what the operator is told.
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/sim/merge_check.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

using block::BlockOp;

// Knows of each visible volume and snapshot which write each block holds.
class MergesTest : public testing::Test {
 protected:
  static constexpr uint32_t kBlocks = 200;  // of an image, half in each of two chunks
  using Image = std::map<uint32_t, uint32_t>;

  explicit MergesTest(uint32_t level = model::kMergesLevel, int nodes = 1)
      : scene_({.nodes = nodes,
                .copies = static_cast<uint32_t>(nodes),
                .level = level,
                .seams = SeamsOfTest()}) {}
  Seams SeamsOfTest() {
    Seams seams;
    seams.to_metadata = [this](const std::string&, ToMetadata& message) {
      if (!message.has_heartbeat() || !room_blocks_) return;
      for (DiskRoom& room : *message.mutable_heartbeat()->mutable_disks()) {
        room.set_stored_bytes(room.usable_bytes() / 100 * 90 - *room_blocks_ * kBlockBytes);
      }
    };
    seams.on_send = [this](const std::string&, wire::Message& message) {
      if (const auto* read = std::get_if<wire::ReadRequest>(&message)) asked_.insert(read->lineage);
      const auto* write = std::get_if<wire::WriteRequest>(&message);
      if (write != nullptr && wire::IsFill(write->op)) copied_bytes_ += write->payload.size();
    };
    return seams;
  }
  template <class Request>
  void Do(const Request& request) {
    ASSERT_EQ(scene_.Call(request).status(), absl::OkStatus()) << request.ShortDebugString();
  }
  static uint64_t OffsetOf(uint32_t block) {
    return uint64_t{block % 2} * kChunkBytes + uint64_t{block / 2} * kBlockBytes;
  }
  static int ByteOf(uint32_t write) { return 1 + static_cast<int>(write % 251); }

  // These leave the volume detached.
  void Write(const std::string& volume, uint32_t first, uint32_t count, bool trims = false) {
    scene_.Attach(volume);
    for (uint32_t i = first; i < first + count; ++i) {
      ASSERT_EQ(scene_.Do(trims ? BlockOp::kTrim : BlockOp::kWrite, OffsetOf(i % kBlocks),
                          kBlockBytes, ByteOf(++writes_), volume),
                absl::OkStatus());
      images_[volume][i % kBlocks] = writes_;
      if (trims) images_[volume].erase(i % kBlocks);
    }
    scene_.Detach(volume);
  }
  void CreateFull(const std::string& volume) {
    scene_.Create(volume);
    Write(volume, 0, kBlocks);
  }
  void Clone(const std::string& parent, const std::string& volume) {
    VolumeCreateRequest request;
    request.set_name(volume);
    request.set_parent(parent);
    Do(request);
    images_[volume] = images_.at(parent);
  }
  void Snapshot(const std::string& volume, const std::string& name) {
    SnapshotCreateRequest request;
    request.add_volumes()->set_volume(volume);
    request.mutable_volumes(0)->set_name(name);
    Do(request);
    images_[name] = images_.at(volume);
  }
  void Freeze(const std::string& volume) {
    VolumeFreezeRequest request;
    request.set_name(volume);
    Do(request);
  }
  void Revert(const std::string& volume, const std::string& snapshot) {
    VolumeRevertRequest request;
    request.set_name(volume);
    request.set_to_snapshot(snapshot);
    Do(request);
    images_[volume] = images_.at(snapshot);
  }
  void Delete(const std::string& name) {
    VolumeDeleteRequest request;
    request.set_name(name);
    request.set_snapshot(Get(name).snapshot());
    Do(request);
    images_.erase(name);
  }
  void Rebase(const std::string& name) {
    VolumeRebaseRequest request;
    request.set_name(name);
    request.set_snapshot(Get(name).snapshot());
    Do(request);
  }
  void AddTemplate(const std::string& name) {
    PlacementGroupUpdateRequest group;
    group.set_name(name);
    group.add_add_disks(101);
    Do(group);
    metadata::Command create;
    create.mutable_create_template()->set_name(name);
    create.mutable_create_template()->set_replication(1);
    create.mutable_create_template()->set_place_all(name);
    ASSERT_EQ(scene_.cluster().metadata().Do(create).status(), absl::OkStatus());
  }
  void Move(const std::string& volume, const std::string& template_name) {
    VolumeUpdateRequest request;
    request.set_name(volume);
    request.set_template_name(template_name);
    Do(request);
  }
  void RaiseLevel() {
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(model::kMergesLevel);
    ASSERT_EQ(scene_.cluster().metadata().Do(raise).status(), absl::OkStatus());
  }
  void LimitCopies(uint64_t bytes_per_second) {
    SettingsUpdateRequest limit;
    limit.mutable_settings()->set_background_limit_bytes_per_second(bytes_per_second);
    Do(limit);
  }
  // Clones the image, overwrites a hundredth, and freezes the result. Returns its name.
  std::string Update(uint32_t generation, bool deletes_former = true) {
    const std::string former = absl::StrCat("image", generation - 1);
    const std::string name = absl::StrCat("image", generation);
    Clone(former, name);
    if (deletes_former) Delete(former);
    Write(name, generation * kBlocks / 100, kBlocks / 100);
    Freeze(name);
    return name;
  }

  Volume Get(const std::string& name) { return scene_.state().FindVolume(name).value(); }
  size_t DepthOf(const std::string& name) {
    return scene_.state().Ancestors(Get(name).lineage()).size();
  }
  void Rest() {
    EXPECT_EQ(AwaitMerges(scene_.cluster(), Duration::Seconds(300)), absl::OkStatus());
    scene_.Run(3);
  }
  uint64_t StoredBlocks() {
    return scene_.cluster().metadata().leader().live().room(101)->stored_bytes() / kBlockBytes -
           2 * RecoveryScene::kChunks;  // of the scene's own volume
  }
  uint64_t DistinctBlocks() const {
    std::set<uint32_t> writes;
    for (const auto& [name, image] : images_) {
      for (const auto& [block, write] : image) writes.insert(write);
    }
    return writes.size();
  }
  void ExpectRight(const std::string& name) {
    const std::string reader = Get(name).snapshot() ? "reader" : name;
    if (reader != name) Clone(name, reader);
    scene_.Attach(reader);
    for (uint32_t block = 0; block < kBlocks; ++block) {
      const auto write = images_.at(name).find(block);
      ASSERT_EQ(scene_.Read(block % 2, static_cast<int>(block / 2), reader),
                write == images_.at(name).end() ? 0 : ByteOf(write->second))
          << name << " block " << block;
    }
    scene_.Detach(reader);
    if (reader != name) Delete(reader);
  }
  void ExpectAllRight() {
    for (const auto& [name, image] : std::map(images_)) ExpectRight(name);
  }
  void ExpectFreeClonesOf(const std::string& snapshot) {
    for (int i = 0; i < 20; ++i) Clone(snapshot, absl::StrCat("new", i));
    Rest();
    for (int i = 0; i < 20; ++i) {
      EXPECT_EQ(Holders(absl::StrCat("new", i)).back().stored_bytes(), 0u);
    }
    scene_.Attach("new0");
    asked_.clear();
    EXPECT_EQ(scene_.Read(3, 0, "new0"), 0);
    EXPECT_LE(asked_.size(), 10u);
    scene_.Detach("new0");
    for (int i = 0; i < 20; ++i) Delete(absl::StrCat("new", i));
  }
  std::vector<SpaceListAnswer::Holder> Holders(const std::string& volume) {
    SpaceListRequest request;
    request.add_names(volume);
    request.set_explain(true);
    const SpaceListAnswer answer = scene_.Call(request).value();
    return {answer.holders().begin(), answer.holders().end()};
  }
  // It reads 12 MiB of the snapshot NAME-monday, and has overwritten 4 more.
  void CreateLarge(const std::string& volume) {
    const auto write = [&](uint64_t mibs) {
      scene_.Attach(volume);
      for (uint64_t mib = 0; mib < mibs; ++mib) {
        ASSERT_EQ(scene_.Do(BlockOp::kWrite, mib << 20, 1 << 20, 1, volume), absl::OkStatus());
      }
      scene_.Detach(volume);
    };
    scene_.Create(volume);
    images_[volume];
    write(16);
    Snapshot(volume, volume + "-monday");
    Snapshot(volume, volume + "-tuesday");
    Revert(volume, volume + "-monday");
    Delete(volume + "-tuesday");
    write(4);
  }
  // Deletes it, and compares what that frees with what was said for the volume.
  void ExpectFreedAsSaid(const std::string& snapshot, const std::string& volume) {
    Rest();
    const uint64_t before = StoredBlocks();
    const std::vector<SpaceListAnswer::Holder> holders = Holders(volume);
    const uint64_t said =
        std::ranges::find(holders, snapshot, &SpaceListAnswer::Holder::name)->freed_bytes();
    Delete(snapshot);
    Rest();
    EXPECT_GT(said, 0u) << snapshot;
    EXPECT_EQ((before - StoredBlocks()) * kBlockBytes, said) << snapshot;
  }
  // "db" has gone back past "tuesday" to "monday".
  void RollBack() {
    CreateFull("db");
    Snapshot("db", "monday");
    Write("db", 0, 10);
    Snapshot("db", "tuesday");
    Revert("db", "monday");
    Delete("tuesday");
  }

  std::optional<int64_t> room_blocks_;  // that disks claim to have for merges
  uint64_t copied_bytes_ = 0;
  std::set<LineageId> asked_;
  uint32_t writes_ = 0;
  std::map<std::string, Image> images_;
  RecoveryScene scene_;
};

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
  ASSERT_TRUE(scene_.Await([&] { return DepthOf("db") == 0; }));
  Delete("before");
  scene_.Run(2);
  const TaskListAnswer work = scene_.Call(TaskListRequest()).value();
  EXPECT_TRUE(std::ranges::contains(work.tasks(), "disk 301 of node 3", &Task::waits_for));
  scene_.Start({3});
  EXPECT_TRUE(scene_.Heals());
  ExpectAllRight();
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
