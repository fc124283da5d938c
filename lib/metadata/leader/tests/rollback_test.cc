// Metadata returns to an older state while the disks stay as they are (design 6.15 to 6.17).
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/forgotten.h"
#include "lib/metadata/state/restore/jumps.h"

namespace storpool::metadata {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::UnorderedElementsAre;

// At a released feature level.
class OldLevelRollbackTest : public testing::Test {
 protected:
  void SetUp() override {
    cluster.Standard();
    cluster.AddClient(1).fills = false;
    Must("raise_cluster_level { to: 3 }");
    Create("v");
  }

  const State& state() { return cluster.state(); }
  Volume Get(const std::string& name) { return state().FindVolume(name).value(); }
  bool Exists(const std::string& name) { return state().FindVolume(name).ok(); }
  void Pass(int seconds = 2) { cluster.Run(Duration::Seconds(seconds)); }
  absl::Status Try(const std::string& text) {
    Command command;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &command));
    return cluster.Do(command).status();
  }
  void Must(const std::string& text) {
    EXPECT_EQ(Try(text), absl::OkStatus()) << text;
    Pass();
  }
  void Create(const std::string& name, const std::string& more = "template_name: 't'") {
    Must("create_volume { create { size_bytes: 1048576 name: '" + name + "' " + more + " } }");
  }
  void Snapshot(const std::string& name, const std::string& more = "") {
    Must("create_snapshots { create { volumes { volume: 'v' name: '" + name + "' } " + more +
         "} }");
  }
  void TakeImage() { image = {cluster.store, cluster.medium, cluster.options.term}; }
  // As if every volume had been written.
  void StoreLinesOnNodes() {
    for (uint32_t id : {1, 2, 3}) {
      for (const auto& [lineage, line] : state().lines()) {
        cluster.node(id).lines[lineage] = state().WholeLine(lineage);
      }
      cluster.node(id).seen_version = state().version();
    }
  }
  void StartOnImage() {
    cluster.StopLeader();
    std::tie(cluster.store, cluster.medium, cluster.options.term) = image;
    cluster.StartLeader();
  }
  void RollBack() {
    StoreLinesOnNodes();
    StartOnImage();
    Pass(6);
  }
  void Restore(const std::string& backup) {
    StoreLinesOnNodes();
    cluster.RestoreFrom(backup);
    for (uint32_t id : {1, 2, 3}) cluster.node(id).Start();
    Pass(6);
  }
  std::vector<std::string> Forgotten() {
    std::vector<std::string> names;
    for (const auto& one : ListForgotten(state())) names.push_back(one.volume().name());
    return names;
  }

  FakeCluster cluster;
  std::tuple<env::MemoryKeyValueStore, env::MemoryLogMedium, uint64_t> image;
};

class RollbackTest : public OldLevelRollbackTest {
 protected:
  void SetUp() override {
    OldLevelRollbackTest::SetUp();
    Must("raise_cluster_level { to: 4 }");
    TakeImage();
  }
};

TEST_F(OldLevelRollbackTest, HaltsWithoutALogCommandUntilTheLevelIsRaised) {
  TakeImage();
  const uint64_t applied = state().applied();
  Create("late");
  cluster.node(1).disks[0].set_highest_lineage(Get("late").lineage());  // all that old nodes report
  StartOnImage();
  for (int life = 0; life < 2; ++life) {
    cluster.RestartLeader();
    Pass(30);
    ASSERT_NE(cluster.leader().rollback_guard().halted_by(), nullptr);
    EXPECT_THAT(cluster.CreateVolume("w").status().ToString(), HasSubstr("rolled back"));
    EXPECT_EQ(state().applied(), applied);
    EXPECT_FALSE(cluster.node(2).registered);
  }
  Must("raise_cluster_level { to: 4 }");
  EXPECT_THAT(Forgotten(), ElementsAre("late"));
}

TEST_F(OldLevelRollbackTest, TheLevelCanBeRaisedIfTheImageIsFromBeforeTheUpgrade) {
  for (const uint32_t level : {3, 4}) {
    cluster.node(1).cluster_level_max = cluster.client(1).cluster_level_max = level;
    TakeImage();
    cluster.RestartLeader();
    Pass();
  }
  Create("late");
  RollBack();
  Must("raise_cluster_level { to: 4 }");
  EXPECT_THAT(Forgotten(), ElementsAre("late"));
}

TEST_F(OldLevelRollbackTest, RestoringOneBackupTwiceIsNoRollback) {
  const std::string backup = cluster.TakeBackup();
  cluster.RestoreFrom(backup);
  cluster.node(1).seen_version = state().version() + 1000;
  for (uint32_t id : {1, 2, 3}) cluster.node(id).Start();
  Pass(6);
  cluster.RestartLeader();
  Pass();
  EXPECT_TRUE(cluster.node(1).registered);
}

TEST_F(OldLevelRollbackTest, ARescanFindsWhatARestoreLeftAndMovesNoVolume) {
  const std::string backup = cluster.TakeBackup();
  const Volume before = Get("v");
  cluster.client(1).fills = true;
  Must("update_volume { update { name: 'v' replication: 2 } }");
  Pass(6);
  const uint64_t moved = Get("v").lineage();
  Restore(backup);
  ASSERT_EQ(Forgotten().size(), 1u);
  EXPECT_THAT(ListForgotten(state())[0].obstacle(), HasSubstr("level raise"));
  Must("raise_cluster_level { to: 4 }");
  Must("begin_restore {}");
  Must("adopt_forgotten { rename: 'found' name: '" + Forgotten().at(0) + "' }");
  EXPECT_EQ(Get("v").lineage(), before.lineage());
  EXPECT_EQ(Get("found").lineage(), moved);
  EXPECT_EQ(state().FindLine(moved)->volume(), Get("found").id());
  EXPECT_EQ(cluster.FullyServing(2), 64u);
}

TEST_F(OldLevelRollbackTest, OnlyARecordedDeletionIsReportedAsOne) {
  const uint64_t lineage = Get("v").lineage();
  Must("delete_volume { remove { name: 'v' } }");
  EXPECT_TRUE(SectionsAbove(state(), LineSectionName(lineage), 1).at(0).line().dropped());
  EXPECT_THAT(SectionsAbove(state(), LineSectionName(lineage + 1), 1), IsEmpty());
}

TEST_F(RollbackTest, LaterVolumesAndSnapshotsAreKeptUntilAdoptedAndDeleted) {
  Snapshot("s");
  Create("clone", "parent: 's'");
  Create("late", "replication: 2");
  Must("attach { volume: 'late' client: 1 }");
  const Volume late = Get("late"), snapshot = Get("s");
  RollBack();
  Must("delete_volume { remove { name: 'v' } }");
  Must("delete_template { name: 't' }");
  cluster.RestartLeader();
  Pass();
  EXPECT_THAT(Forgotten(), UnorderedElementsAre("s", "clone", "late"));
  EXPECT_THAT(cluster.node(1).dropped_lineages, IsEmpty());
  EXPECT_THAT(cluster.node(1).former_chains, IsEmpty());
  Must("adopt_forgotten { all: true }");
  EXPECT_THAT(Forgotten(), IsEmpty());
  EXPECT_EQ(Get("late").global_id(), late.global_id());
  EXPECT_EQ(Get("s").layer(), snapshot.layer());
  EXPECT_TRUE(state().IsAncestor(Get("s"), Get("clone")));
  ASSERT_NE(cluster.client(1).Find("late"), nullptr);
  EXPECT_TRUE(cluster.client(1).Find("late")->granted());
  EXPECT_GT(cluster.client(1).Find("late")->generation(), kGenerationJump);
  const uint64_t clone = Get("clone").lineage();
  Must("delete_volume { remove { name: 'clone' } }");
  EXPECT_THAT(cluster.node(1).dropped_lineages, ElementsAre(clone));
  EXPECT_TRUE(SectionsAbove(state(), LineSectionName(clone), 1).at(0).line().dropped());
}

TEST_F(RollbackTest, WithoutAMetadataCopyTheyAreListedById) {
  Snapshot("s");
  Create("late", "replication: 2");
  const Volume late = Get("late");
  for (uint32_t id : {1, 2, 3}) cluster.node(id).ark_base = "damaged";
  RollBack();
  EXPECT_EQ(Forgotten().size(), 2u);
  Must("adopt_forgotten { rename: 'late' name: '~" + late.global_id() + "' }");
  EXPECT_EQ(Get("late").lineage(), late.lineage());
  EXPECT_EQ(cluster.FullyServing(2), 64u);
}

TEST_F(RollbackTest, ANameThatIsInUseNeedsARename) {
  Create("late");
  RollBack();
  Create("late");
  EXPECT_THAT(Try("adopt_forgotten { all: true }").ToString(), HasSubstr("rename"));
  EXPECT_EQ(ErrorName(Try("adopt_forgotten { name: 'other' }")), "objectDoesNotExist");
  EXPECT_EQ(ErrorName(Try("adopt_forgotten { name: 'late' rename: 'a b' }")), "invalidParam");
  Must("adopt_forgotten { name: 'late' rename: 'old' }");
  EXPECT_LT(Get("old").lineage(), Get("late").lineage());
}

TEST_F(RollbackTest, ExpiryPausesUntilTheOperatorConfirms) {
  Snapshot("s", "delete_at_seconds: " + std::to_string(cluster.clock.WallSeconds() + 100));
  TakeImage();
  Must("update_volume { update { name: 's' snapshot: true delete_at_seconds: 0 } }");
  RollBack();
  cluster.RestartLeader();
  cluster.Run(Leader::kExpiryPause + Duration::Seconds(10));
  EXPECT_TRUE(Exists("s"));
  Must("confirm_rollback {}");
  EXPECT_FALSE(Exists("s"));
}

TEST_F(RollbackTest, NoIdIsGivenOutBeforeANodeHasRegistered) {
  Create("late");
  const Volume late = Get("late");
  for (uint32_t id : {1, 2, 3}) cluster.node(id).Kill(false);
  RollBack();
  EXPECT_THAT(cluster.CreateVolume("new").status().ToString(), HasSubstr("start a node"));
  for (uint32_t id : {1, 2, 3}) cluster.node(id).Start();
  Pass();
  Create("new");
  EXPECT_GT(Get("new").lineage(), late.lineage());
  EXPECT_THAT(Forgotten(), ElementsAre("late"));
}

TEST_F(RollbackTest, NoSessionBeginsBeforeANodeHasRegistered) {
  Create("idle");
  for (uint32_t id : {1, 2, 3}) cluster.node(id).Kill(false);
  cluster.RestartLeader();
  Pass();
  Must("attach { volume: 'idle' client: 1 }");
  EXPECT_EQ(cluster.client(1).Find("idle"), nullptr);
  for (uint32_t id : {1, 2, 3}) cluster.node(id).Start();
  Pass();
  EXPECT_NE(cluster.client(1).Find("idle"), nullptr);
}

TEST_F(RollbackTest, TheSameImageTwiceReusesNoId) {
  Create("first");
  RollBack();
  Create("second");
  const uint32_t generation = Get("v").next_generation();
  RollBack();
  Create("third");
  Must("adopt_forgotten { all: true }");
  EXPECT_LT(Get("first").id(), Get("second").id());
  EXPECT_LT(Get("second").id(), Get("third").id());
  EXPECT_GT(Get("v").next_generation(), generation);
}

TEST_F(RollbackTest, ARestartIsNoRollbackAndTermsNeverFall) {
  for (int life = 0; life < 3; ++life) {
    StoreLinesOnNodes();
    cluster.RestartLeader();
    Pass();
  }
  EXPECT_FALSE(state().cluster().has_rollback());
  const uint64_t term = cluster.node(1).term;
  RollBack();
  EXPECT_TRUE(state().cluster().has_rollback());
  EXPECT_GE(cluster.node(1).term, term);
}

TEST_F(RollbackTest, ANewerLineAloneRevealsIt) {
  Snapshot("s");
  SectionVersion& line = cluster.node(3).follows.emplace_back();
  line.set_section(LineSectionName(Get("v").lineage()));
  line.set_version(state().FindLine(Get("v").lineage())->version());
  StartOnImage();
  Pass();
  EXPECT_THAT(Forgotten(), ElementsAre("s"));
}

TEST_F(RollbackTest, AMirrorThatWasLeftBehindDoesNotServe) {
  cluster.node(1).Kill(true);
  Pass(6);
  cluster.node(1).promotes = false;
  RollBack();
  EXPECT_TRUE(state().cluster().restoring());
  cluster.node(1).Start();
  Pass(6);
  ASSERT_EQ(cluster.Open(), 64u);
  for (const auto& [raw, chain] : state().chains()) {
    EXPECT_EQ(FindMember(chain.config().named(), 10)->role(), CHAIN_ROLE_SYNCING);
  }
}

TEST_F(RollbackTest, ANodeThatJoinedLaterIsAwaited) {
  cluster.AddNode(4);
  Pass();
  cluster.node(4).Kill(false);
  RollBack();
  EXPECT_THAT(state().cluster().restore_waits_for(), ElementsAre(4));
  EXPECT_EQ(ErrorName(Try("confirm_rollback {}")), "busy");
}

TEST_F(RollbackTest, AVolumeThatWentToAnotherClientHasOneWriter) {
  cluster.AddClient(2);
  Must("attach { volume: 'v' client: 1 }");
  TakeImage();
  Must("detach { volume: 'v' client: 1 }");
  Must("attach { volume: 'v' client: 2 }");
  RollBack();
  EXPECT_THAT(WritingClients(state(), Get("v").id()), ElementsAre(2));
}

TEST_F(RollbackTest, WhatWasDeletedStaysDeleted) {
  Snapshot("s");
  Create("w");
  Must("attach { volume: 'w' client: 1 }");
  TakeImage();
  Must("detach { volume: 'w' client: 1 }");
  Must("delete_volume { remove { name: 'w' } }");
  Must("delete_volume { remove { name: 's' snapshot: true } }");
  RollBack();
  EXPECT_EQ(state().volumes().size(), 1u);
  EXPECT_THAT(state().attachments(), IsEmpty());
  EXPECT_THAT(Forgotten(), IsEmpty());
}

TEST_F(RollbackTest, AfterARestoreAVolumeFollowsAnUnfinishedMove) {
  Must("attach { volume: 'v' client: 1 }");
  const std::string backup = cluster.TakeBackup();
  Must("detach { volume: 'v' client: 1 }");
  Must("update_volume { update { name: 'v' replication: 2 } }");
  const uint64_t lineage = Get("v").lineage();
  Restore(backup);
  EXPECT_EQ(Get("v").lineage(), lineage);
  EXPECT_TRUE(state().fills().contains(lineage));
  EXPECT_THAT(Forgotten(), IsEmpty());
  EXPECT_FALSE(state().cluster().has_rollback());
}

TEST_F(RollbackTest, AfterARestoreAVolumeFollowsItsLastRevert) {
  Snapshot("a");
  Snapshot("b");
  const std::string backup = cluster.TakeBackup();
  Must("revert_volume { revert { name: 'v' to_snapshot: 'a' } }");
  Snapshot("c");
  Must("revert_volume { revert { name: 'v' to_snapshot: 'b' } }");
  const uint64_t lineage = Get("v").lineage();
  Restore(backup);
  EXPECT_EQ(Get("v").lineage(), lineage);
  EXPECT_THAT(Forgotten(), ElementsAre("c"));
}

TEST_F(RollbackTest, AStrayCopyFromBeforeARestoreIsDroppedUnlessItsEpochWasSkipped) {
  Restore(cluster.TakeBackup());
  FakeNode& node = cluster.AddNode(4, {40});
  Pass(2);
  const ChainRecord chain = state().chains().begin()->second;
  ASSERT_GT(chain.config().named().epoch(), chain.first_skipped_epoch() + 1000);
  for (const uint32_t epoch : {chain.first_skipped_epoch(), chain.first_skipped_epoch() - 1}) {
    ToMetadata message;
    DiskRoom& room = *message.mutable_heartbeat()->add_disks();
    room.set_disk(40);
    room.set_incarnation(state().FindDisk(40)->disk().incarnation());
    room.add_copies()->set_chain(chain.config().named().chain());
    room.mutable_copies(0)->set_epoch(epoch);
    node.Say(message);
    cluster.Run(Duration::Millis(100));
    EXPECT_EQ(node.former_chains.size(), epoch < chain.first_skipped_epoch() ? 1u : 0u);
  }
}

// Disk 40 reports a copy of a chain that it has left; `change` makes one that must stay.
TEST(StrayCopiesTest, OnlyAnEarlierStateOfTheChainIsDropped) {
  FakeCluster cluster;
  cluster.Standard();
  FakeNode& node = cluster.AddNode(4, {40, 41});
  cluster.Run(Duration::Seconds(2));
  const ChainConfig config = cluster.state().chains().begin()->second.config().named();
  const auto is_dropped = [&](uint32_t changed_disk, auto change) {
    ToMetadata message;
    for (const uint32_t disk : {41, 40}) {
      DiskRoom& room = *message.mutable_heartbeat()->add_disks();
      room.set_disk(disk);
      room.set_incarnation(cluster.state().FindDisk(disk)->disk().incarnation());
      if (disk != 40 && disk != changed_disk) continue;
      room.add_copies()->set_chain(config.chain());
      if (disk == changed_disk) change(*room.mutable_copies(0));
    }
    node.former_chains.clear();
    node.Say(message);
    cluster.Run(Duration::Millis(100));
    return node.former_chains.contains(config.chain());
  };
  for (const uint32_t disk : {40, 41}) {
    SCOPED_TRACE(disk);
    EXPECT_FALSE(is_dropped(disk, [](ChainCopy& c) { c.set_proves_loss(true); }));
    EXPECT_FALSE(is_dropped(disk, [](ChainCopy& c) { c.mutable_recovery()->set_epoch(1); }));
    EXPECT_FALSE(is_dropped(disk, [&](ChainCopy& c) { c.set_epoch(config.epoch()); }));
    EXPECT_FALSE(is_dropped(disk, [&](ChainCopy& c) { c.set_committed(config.opened_at() + 1); }));
  }
  EXPECT_TRUE(is_dropped(40, [](ChainCopy&) {}));
}

}  // namespace
}  // namespace storpool::metadata
