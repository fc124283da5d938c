// Chains whose last serving mirrors are dead, rolled back or have lost writes (design 5.5e, 5.5h).
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <utility>

#include "lib/health/project_health.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

using block::BlockOp;
using testing::ElementsAre;
using testing::HasSubstr;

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

// Metadata and node 3 continue from round 1, while nodes 1 and 2 have round 2 of "a" and "empty".
void RestoreWithoutTheNewestCopies(RecoveryScene& scene) {
  scene.Create("empty");
  scene.Attach("empty");
  scene.Run(5);
  scene.cluster().metadata().TakeImage();
  scene.Stop({3});
  scene.WriteRound(2);
  scene.WriteRound(2, "empty");
  scene.Run(5);
  for (const int id : {1, 2}) scene.node(id).Crash(/*power_lost=*/true);
  scene.cluster().metadata().RollBackAll();
  scene.cluster().metadata().Start();
  scene.Run(5);
  ASSERT_TRUE(scene.state().cluster().restoring());
  scene.Start({3});
  for (const uint32_t id : {1, 2}) {
    ServiceForgetRequest forget;
    forget.set_node(id);
    EXPECT_THAT(scene.Call(forget).value().info(), HasSubstr("lose the writes"));
  }
  scene.Run(15);
}

TEST(RecoveryTest, TheAdviceToStartANodeThatMissedARestoreWarnsOfItsOldMetadata) {
  RecoveryScene scene({});
  const auto advice = [&] { return scene.FindingOf("node-down").value().remedies(0).text(); };
  scene.Stop({1});
  EXPECT_THAT(advice(), testing::Not(HasSubstr("restore")));
  scene.Start({1});
  ASSERT_TRUE(scene.Heals());
  RestoreWithoutTheNewestCopies(scene);
  EXPECT_THAT(advice(), HasSubstr("if it ran metadata before the restore"));
}

TEST(RecoveryTest, CopiesThatMissedARestoreAreKeptAside) {
  for (const bool forgets_disks : {false, true}) {
    RecoveryScene scene({.level = model::kLateCopiesLevel});
    RestoreWithoutTheNewestCopies(scene);
    for (const uint32_t disk : {101, 201}) {
      if (forgets_disks) scene.Forget(disk);
    }
    scene.Start({1, 2});
    for (const uint32_t disk : {101, 201}) AddToGroup(scene, disk);
    scene.Run(30);
    EXPECT_TRUE(scene.FindingOf("copies-kept-aside"));
    EXPECT_TRUE(scene.Holds({1}));
    EXPECT_EQ(scene.Read(0, 2, "empty"), 0);
    for (const uint32_t disk : {101, 201}) {
      EXPECT_EQ(StoredBytes(scene, disk), RecoveryScene::kChunks * (3 + 2) * kBlockBytes);
      ASSERT_EQ(Discard(scene, disk), absl::OkStatus());
    }
    EXPECT_TRUE(scene.Heals());
    EXPECT_TRUE(scene.Holds({1}));
  }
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

TEST(RecoveryTest, AForgottenDiskKeepsItsCopiesOfChainsThatAreDown) {
  RecoveryScene scene({.nodes = 2, .copies = 2, .level = model::kHistoriesLevel});
  scene.Stop({2});
  scene.Forget(201);
  scene.WriteRound(2);
  scene.Stop({1});
  scene.Start({2});
  scene.Run(10);
  EXPECT_TRUE(scene.FindingOf("copies-kept-aside"));
  scene.Start({1});
  ASSERT_EQ(Discard(scene, 201), absl::OkStatus());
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
  StatusAnswer of_tenant;
  health::AddHealthOfProject(scene.cluster().metadata().leader(), "", scene.cluster().world().now(),
                             of_tenant);
  EXPECT_THAT(of_tenant.warnings(), ElementsAre(HasSubstr("some ranges of a ")));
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
