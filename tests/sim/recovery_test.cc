// Chains whose last serving mirrors are dead, rolled back or have lost writes (design 5.5e, 5.5h).
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <tuple>
#include <utility>

#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

using block::BlockOp;
using testing::AnyOf;
using testing::ElementsAre;
using testing::HasSubstr;

constexpr uint32_t kAllChains = 64;

// Node N has the rounds up to N. Nodes 1 and 2 run again.
void LoseLastMirrorWhileWriting(RecoveryScene& scene) {
  scene.Stop({1});
  scene.WriteRound(2);
  scene.Stop({2});
  scene.WriteRound(3);
  scene.Stop({3});
  scene.Start({1, 2});
}

void LoseLastMirrorWhileDetached(RecoveryScene& scene) {
  scene.Detach("a");
  scene.Stop({1, 2, 3});
  scene.Start({1, 2});
}

void AddToGroup(RecoveryScene& scene, uint32_t disk) {
  metadata::Command group;
  group.mutable_update_group()->set_name("default");
  group.mutable_update_group()->add_add_disks(disk);
  EXPECT_EQ(scene.cluster().metadata().Do(group).status(), absl::OkStatus());
}

void TakeSnapshot(RecoveryScene& scene, const std::string& name) {
  SnapshotCreateRequest snapshot;
  snapshot.add_volumes()->set_volume("a");
  snapshot.mutable_volumes(0)->set_name(name);
  ASSERT_EQ(scene.Call(snapshot).status(), absl::OkStatus());
}

absl::Status Discard(RecoveryScene& scene, uint32_t disk) {
  RecoverDiscardRequest request;
  request.set_disk(disk);
  return scene.Call(request).status();
}

uint64_t StoredBytes(RecoveryScene& scene, uint32_t disk) {
  return scene.cluster().metadata().leader().live().room(disk)->stored_bytes();
}

TEST(RecoveryTest, ContinuesByItselfOnProofOnceTheDiskIsGivenUp) {
  RecoveryScene scene({});
  LoseLastMirrorWhileDetached(scene);
  scene.cluster().metadata().Crash(/*power_lost=*/true);  // the proof is durable
  scene.cluster().metadata().Start();
  scene.Run(15);
  EXPECT_EQ(scene.Preview().chains(), kAllChains);
  EXPECT_EQ(scene.Preview("a").loss(), RecoverAnswer::NOTHING);
  scene.Forget(301);
  EXPECT_EQ(scene.Preview().chains(), 0u);
  scene.Attach("a");
  EXPECT_TRUE(scene.Holds({1}));
  scene.WriteRound(2);
  scene.Start({3});
  AddToGroup(scene, 301);
  EXPECT_TRUE(scene.Heals());
  EXPECT_TRUE(scene.Holds({1, 2}));
}

TEST(RecoveryTest, AnIdleAttachmentIsNoProof) {
  RecoveryScene scene({});
  scene.Stop({1, 2, 3});
  scene.Start({1, 2});
  scene.Forget(301);
  EXPECT_EQ(scene.Preview("a").loss(), RecoverAnswer::WRITES_SINCE);
  EXPECT_THAT(scene.Call(RecoverRequest()).status().ToString(), HasSubstr("may be lost"));
  EXPECT_EQ(scene.Preview().chains(), kAllChains);
}

TEST(RecoveryTest, RestoreModeEndsTheProof) {
  RecoveryScene scene({});
  LoseLastMirrorWhileDetached(scene);
  ASSERT_EQ(scene.Call(MetadataRescanRequest()).status(), absl::OkStatus());
  scene.ReplaceDrive(3);
  scene.Start({3});
  EXPECT_EQ(scene.Preview("a").loss(), RecoverAnswer::WRITES_SINCE);
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  scene.Attach("a");
  EXPECT_TRUE(scene.Holds({1}));
}

TEST(RecoveryTest, AWriterThatCameAndWentEndsTheProof) {
  for (const bool reopens : {false, true}) {
    RecoveryScene scene({});
    scene.Detach("a");
    scene.Stop({1, 2});
    scene.Attach("a");
    scene.WriteRound(2);
    scene.Detach("a");
    if (reopens) {  // without writers, but at a T that the others lack
      scene.Stop({3});
      scene.Start({3});
    }
    scene.Stop({3});
    scene.Start({1, 2});
    scene.Forget(301);
    EXPECT_EQ(scene.Preview().chains(), reopens ? RecoveryScene::kChunks : kAllChains);
    EXPECT_EQ(scene.Preview("a").loss(), RecoverAnswer::WRITES_SINCE);
  }
}

TEST(RecoveryTest, ContinuesFromTheNewestCopyAndKeepsAReturningDiskAside) {
  RecoveryScene scene({});
  LoseLastMirrorWhileWriting(scene);
  EXPECT_THAT(scene.Recover().ToString(), HasSubstr("make sure that it is powered off"));
  scene.Forget(301);
  EXPECT_THAT(scene.Preview().omitted_disks(), ElementsAre(301));
  EXPECT_THAT(scene.Preview("a").clients(), ElementsAre(RecoveryScene::kClient));
  EXPECT_GT(scene.Preview("a").at_seconds(), 0);
  const Attachment before = scene.state().attachments().begin()->second.attachment();
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  EXPECT_FALSE(scene.state().chains().begin()->second.config().named().opened()) << "read leases";
  EXPECT_GT(scene.state().attachments().begin()->second.attachment().first_generation(),
            before.generation());
  EXPECT_TRUE(scene.Holds({1, 2}));
  scene.WriteRound(4);

  scene.Start({3});
  AddToGroup(scene, 301);
  scene.Stop({3});
  scene.Start({3});
  EXPECT_TRUE(scene.FindingOf("copies-kept-aside"));
  EXPECT_EQ(StoredBytes(scene, 301), RecoveryScene::kChunks * 4 * kBlockBytes);  // rounds 1 to 3
  EXPECT_TRUE(scene.state().ChainsOfDisk(301).empty());
  EXPECT_TRUE(absl::IsNotFound(Discard(scene, 101)));
  ASSERT_EQ(Discard(scene, 301), absl::OkStatus());
  EXPECT_TRUE(scene.Heals());
  EXPECT_TRUE(scene.Holds({1, 2, 4}));
}

TEST(RecoveryTest, ADriveThatReturnsInPlaceOfItsReplacementIsKeptAside) {
  RecoveryScene scene({});
  LoseLastMirrorWhileWriting(scene);
  env::MemoryDisk old_drive = scene.ReplaceDrive(3);
  scene.Start({3});
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  EXPECT_TRUE(scene.Heals());
  scene.Stop({3});
  scene.node(3).disks().front().disk = std::move(old_drive);
  scene.Start({3});
  EXPECT_TRUE(scene.FindingOf("copies-kept-aside"));
  ASSERT_EQ(Discard(scene, 301), absl::OkStatus());
  EXPECT_TRUE(scene.Heals());
  EXPECT_TRUE(scene.Holds({1, 2}));
}

TEST(RecoveryTest, ARebuiltSurvivorCatchesUpWithSnapshotsThatWereDeleted) {
  RecoveryScene scene({});
  TakeSnapshot(scene, "kept");
  scene.WriteRound(2);
  TakeSnapshot(scene, "deleted");
  scene.Stop({2});
  scene.ReplaceDrive(2);
  scene.Start({2});
  ASSERT_TRUE(scene.Heals());
  scene.Stop({1});
  scene.WriteRound(3);
  scene.Stop({2});
  VolumeDeleteRequest remove;
  remove.set_name("deleted");
  remove.set_snapshot(true);
  ASSERT_EQ(scene.Call(remove).status(), absl::OkStatus());
  scene.WriteRound(4);
  TakeSnapshot(scene, "late");
  scene.Stop({3});
  scene.ReplaceDrive(3);
  scene.Start({1, 2, 3});
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  scene.WriteRound(5);
  EXPECT_TRUE(scene.Heals());
  for (const char* snapshot : {"kept", "late"}) scene.Attach(snapshot);
  EXPECT_TRUE(scene.Holds({1}, "kept"));
  EXPECT_TRUE(scene.Holds({1, 2, 3}, "late"));
  EXPECT_TRUE(scene.Holds({1, 2, 3, 5}));
}

TEST(RecoveryTest, SurvivesAPowerCutAtAnyMoment) {
  for (int64_t step = 0; step < 12; ++step) {
    SCOPED_TRACE(step);
    RecoveryScene scene({.seed = static_cast<uint64_t>(step + 1)});
    LoseLastMirrorWhileWriting(scene);
    scene.ReplaceDrive(3);
    scene.Start({3});
    ASSERT_EQ(scene.Recover(), absl::OkStatus());
    scene.cluster().world().RunFor(Duration::Micros(735000 + step * step * 300));  // a lease
    for (const int id : {1, 2, 3}) scene.node(id).Crash(/*power_lost=*/true);
    if (step % 2 == 1) scene.cluster().metadata().Crash(/*power_lost=*/true);
    scene.cluster().Heal();
    EXPECT_TRUE(scene.Holds({1, 2}));
    EXPECT_TRUE(scene.Heals());
  }
}

TEST(RecoveryTest, CanBeRepeatedWhenTheSourceDiesToo) {
  RecoveryScene scene({});
  LoseLastMirrorWhileWriting(scene);
  scene.ReplaceDrive(3);
  scene.Start({3});
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  scene.Stop({2});
  scene.ReplaceDrive(2);
  scene.Start({2});
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  EXPECT_TRUE(scene.Heals());
  EXPECT_TRUE(scene.Holds({1}));
}

TEST(RecoveryTest, TheLastMirrorIsRolledBack) {
  RecoveryScene scene({});
  const env::MemoryDisk image = scene.node(3).disks().front().disk;
  LoseLastMirrorWhileWriting(scene);
  scene.node(3).disks().front().disk = image;
  scene.Start({3});
  EXPECT_TRUE(scene.FindingOf("mirrors-lost-writes"));
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  EXPECT_TRUE(scene.Heals());
  EXPECT_TRUE(scene.Holds({1, 2}));
}

TEST(RecoveryTest, AFenceThatOnlyTheDeadDiskKnewStillHolds) {
  RecoveryScene scene({});
  scene.Stop({1, 2});
  scene.cluster().site().control.CutOff(scene.cluster().more_clients()[0].host(), true);
  scene.Detach("a");
  scene.Stop({3});
  scene.ReplaceDrive(3);
  scene.Start({1, 2, 3});
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  scene.Run(30);
  EXPECT_TRUE(absl::IsAborted(scene.Do(BlockOp::kWrite, 0, kBlockBytes, 9)));
}

TEST(RecoveryTest, AVolumeThatIsDownIsDetachedAndDeletedAndItsFencePrecedesTheOpening) {
  RecoveryScene scene({.nodes = 1, .copies = 1});
  scene.Create("b");
  scene.Attach("b");
  scene.Stop({1});
  scene.cluster().site().control.CutOff(scene.cluster().more_clients()[0].host(), true);
  scene.Detach("a");
  scene.Detach("b");
  VolumeDeleteRequest remove;
  remove.set_name("b");
  EXPECT_EQ(scene.Call(remove).status(), absl::OkStatus());
  scene.node(1).Start();
  EXPECT_TRUE(absl::IsAborted(scene.Do(BlockOp::kWrite, 0, kBlockBytes, 9)));
  EXPECT_TRUE(scene.Heals());
  scene.Attach("a");
  EXPECT_TRUE(scene.Holds({1}));
}

TEST(RecoveryTest, OnlyRangesWithoutACopyFailAndNewVolumesWork) {
  RecoveryScene scene({.nodes = 2, .copies = 1});
  scene.Stop({2});
  scene.Forget(201);
  const RecoverAnswer::AffectedVolume preview = scene.Preview("a");
  EXPECT_EQ(preview.loss(), RecoverAnswer::RANGES);
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  scene.Run(5);
  scene.Stop({1});
  scene.Start({1});
  uint64_t lost = 0;
  for (uint64_t chunk = 0; chunk < RecoveryScene::kChunks; ++chunk) {
    if (scene.Read(chunk, 0) == 1) continue;
    ++lost;
    const uint64_t at = chunk * kChunkBytes;
    EXPECT_TRUE(absl::IsDataLoss(scene.Do(BlockOp::kWrite, at, kSectorBytes, 7)));
    EXPECT_TRUE(scene.Do(BlockOp::kWrite, at + kBlockBytes, kBlockBytes, 7).ok());
    EXPECT_TRUE(scene.Do(BlockOp::kWriteZeroes, at + 2 * kBlockBytes, kBlockBytes).ok());
    EXPECT_EQ(scene.Read(chunk, 0), RecoveryScene::kIoError);
    EXPECT_EQ(scene.Read(chunk, 1), 7);
    EXPECT_EQ(scene.Read(chunk, 2), 0);
  }
  EXPECT_EQ(lost * kChunkBytes, preview.lost_bytes());
  EXPECT_LT(lost, RecoveryScene::kChunks);
  scene.Create("b");
  scene.Attach("b");
  scene.WriteRound(2, "b");
  EXPECT_TRUE(scene.Holds({2}, "b"));
  EXPECT_THAT(scene.FindingOf("ranges-lost").value_or(Finding()).text(),
              testing::EndsWith("volume a"));
  TakeSnapshot(scene, "s");
  SnapshotChangesRequest changes;
  changes.set_snapshot("s");
  EXPECT_THAT(scene.Call(changes).status().ToString(), HasSubstr("has lost ranges"));
}

TEST(RecoveryTest, AClusterAtLevelThreeWithADeadNodeIsToldHowToProceed) {
  Seams seams;
  seams.to_metadata = [](const std::string& host, ToMetadata& message) {
    if (host != "node3" || !message.has_register_()) return;
    message.mutable_register_()->mutable_node()->set_cluster_level_max(3);
  };
  RecoveryScene scene({.level = 3, .seams = seams});
  LoseLastMirrorWhileDetached(scene);
  EXPECT_THAT(scene.Recover().ToString(), HasSubstr("'service node ID forget') and run 'metadata"));
  scene.Forget(301);
  ServiceForgetRequest forget;
  forget.set_node(3);
  ASSERT_EQ(scene.Call(forget).status(), absl::OkStatus());
  ASSERT_EQ(scene.Call(ClusterLevelRaiseRequest()).status(), absl::OkStatus());
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  scene.Attach("a");
  EXPECT_TRUE(scene.Holds({1}));
}

TEST(RecoveryTest, OneCopyOfTwoIsCritical) {
  RecoveryScene scene({.nodes = 2, .copies = 2});
  scene.Stop({2});
  EXPECT_EQ(scene.FindingOf("last-copy").value_or(Finding()).severity(), Finding::CRITICAL);
}

// Rounds 1 and 2 are flushed. Then all drives ignore flushes during rounds 3 to 5, and lose power.
void LoseFlushes(RecoveryScene& scene) {
  scene.Run(5);
  scene.WriteRound(2);
  scene.cluster().site().seams.on_device = [](DiskId, env::DeviceIo& io) {
    io.durable = false;
    return io.op == env::DeviceIo::Op::kFlush;
  };
  for (const int round : {3, 4, 5}) scene.WriteRound(round);
  for (const auto& node : scene.cluster().nodes()) node->Crash(/*power_lost=*/true);
  scene.cluster().site().seams.on_device = nullptr;
}

class LostFlushesTest : public testing::TestWithParam<std::tuple<int, int>> {};

TEST_P(LostFlushesTest, MirrorsAreEqualAndHoldWhatWasFlushed) {
  const auto [copies, seed] = GetParam();
  RecoveryScene scene({.seed = static_cast<uint64_t>(seed),
                       .nodes = copies,
                       .copies = static_cast<uint32_t>(copies)});
  LoseFlushes(scene);
  scene.Run(seed % 2 * 5);
  scene.cluster().Heal();
  scene.Run(40);
  EXPECT_EQ(scene.Preview().chains(), kAllChains) << "a rollback is never automatic";
  EXPECT_EQ(scene.Preview("a").loss(), RecoverAnswer::LAST_WRITES);
  EXPECT_THAT(scene.FindingOf("mirrors-lost-writes").value_or(Finding()).cause(),
              HasSubstr("ignore flushes"));
  if (seed % 3 == 0) {  // names the chains again, with their damaged members
    scene.Detach("a");
    scene.Attach("a");
    scene.Run(5);
  }
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  ASSERT_TRUE(scene.Heals());
  for (uint64_t chunk = 0; chunk < RecoveryScene::kChunks; ++chunk) {
    EXPECT_THAT(scene.Read(chunk, 0), AnyOf(2, 3, 4, 5));
    for (const int block : {1, 2}) EXPECT_EQ(scene.Read(chunk, block), block);
    for (const int block : {3, 4, 5}) EXPECT_THAT(scene.Read(chunk, block), AnyOf(0, block));
  }
}

INSTANTIATE_TEST_SUITE_P(CopiesAndSeeds, LostFlushesTest,
                         testing::Combine(testing::Range(1, 4), testing::Range(1, 9)));

TEST(RecoveryTest, AMirrorThatLooksIntactButIsBehindDoesNotContinueAlone) {
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    SCOPED_TRACE(seed);
    RecoveryScene scene({.seed = seed, .nodes = 2, .copies = 2});
    scene.Run(5);
    const env::MemoryDisk image = scene.node(1).disks().front().disk;
    LoseFlushes(scene);
    scene.node(1).disks().front().disk = image;
    scene.Run(seed % 2 == 0 ? 0 : 5);
    scene.Start({1, 2});
    EXPECT_THAT(scene.Preview().source_disks(), ElementsAre(201));
    ASSERT_EQ(scene.Recover(), absl::OkStatus());
    EXPECT_TRUE(scene.Heals());
    EXPECT_EQ(scene.Read(0, 2), 2);
  }
}

// Metadata may have named either node alone while the power was failing.
TEST(RecoveryTest, OneGoodDriveSavesAllWritesWhicheverNodeStartsFirst) {
  for (int seed = 1; seed <= 8; ++seed) {
    SCOPED_TRACE(seed);
    const int bad = 1 + seed % 2;
    RecoveryScene scene({.seed = static_cast<uint64_t>(seed), .nodes = 2, .copies = 2});
    scene.Run(5);
    const env::MemoryDisk image = scene.node(bad).disks().front().disk;
    for (const int round : {2, 3}) scene.WriteRound(round);
    for (const int id : {1, 2}) scene.node(id).Crash(/*power_lost=*/true);
    scene.node(bad).disks().front().disk = image;
    scene.Run(5);
    scene.node(bad).Start();
    scene.Run(1);
    scene.Start({3 - bad});
    EXPECT_TRUE(scene.Holds({1, 2, 3}));
    EXPECT_TRUE(scene.Heals());
  }
}

TEST(RecoveryTest, ADamagedMirrorIsNotDiscardedBeforeItsSourceAnswers) {
  Seams seams;
  bool promotes = false;
  seams.to_metadata = [&promotes](const std::string&, ToMetadata& message) {
    if (message.has_promotable() && !promotes) message.Clear();
  };
  RecoveryScene scene({.nodes = 2, .copies = 2, .seams = seams});
  scene.Stop({1});
  scene.Start({1});  // stays listed as syncing
  LoseFlushes(scene);
  scene.Start({1});
  scene.Forget(201);
  promotes = true;
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  EXPECT_EQ(scene.Read(0, 1), 1);
}

// ---- Planted bugs, which the checks above must catch --------------------------------------------

testing::AssertionResult RecoversRoundTwo(const Seams& seams) {
  RecoveryScene scene({.seams = seams});
  LoseLastMirrorWhileWriting(scene);
  scene.Forget(301);
  EXPECT_EQ(scene.Recover(), absl::OkStatus());
  return scene.Holds({1, 2});
}

TEST(RecoveryCanaryTest, TheOlderCopyIsChosen) {
  Seams seams;
  seams.to_metadata = [](const std::string& host, ToMetadata& message) {
    if (host != "node2" || !message.has_heartbeat()) return;
    for (DiskRoom& room : *message.mutable_heartbeat()->mutable_disks()) room.clear_copies();
  };
  EXPECT_THAT(RecoversRoundTwo(seams).message(), HasSubstr("holds 1, not 2"));
}

// Acknowledged writes may be pending on the survivor, because its stored W lags (5.3d).
TEST(RecoveryCanaryTest, TheSurvivorKeepsOnlyWhatItKnowsAsCommitted) {
  Seams seams;
  seams.to_metadata = [](const std::string&, ToMetadata& message) {
    if (!message.has_heartbeat()) return;
    for (DiskRoom& room : *message.mutable_heartbeat()->mutable_disks()) {
      for (ChainCopy& copy : *room.mutable_copies()) copy.set_complete_up_to(copy.committed());
    }
  };
  EXPECT_THAT(RecoversRoundTwo(seams).message(), HasSubstr(", not 2"));
}

}  // namespace
}  // namespace storpool::sim
