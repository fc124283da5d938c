// The level of the cluster: what is newer waits for it, and old programs are kept out above it.
#include "lib/model/cluster_level.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/unknown_field_set.h>
#include <gtest/gtest.h>

#include "lib/metadata/leader/live/sections.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/metadata/state/command_level.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/restore/backup.h"

namespace storpool::metadata {
namespace {

constexpr uint32_t kMax = model::kClusterLevelMax;
constexpr int kFutureCommand = 1000;  // a number that no release has given out

Command Raise(uint32_t to) {
  Command command;
  command.mutable_raise_cluster_level()->set_to(to);
  return command;
}

Command FutureCommand() {
  Command command;
  command.GetReflection()->MutableUnknownFields(&command)->AddLengthDelimited(kFutureCommand, "");
  return command;
}

bool Has(const absl::Status& status, std::string_view part) {
  return std::string(status.message()).find(part) != std::string::npos;
}

class ClusterLevelTest : public testing::Test {
 protected:
  absl::Status Do(const Command& command) { return cluster.Do(command).status(); }
  // As the release of level 1 says it.
  static void MakeOld(FakePeer& peer) {
    peer.Kill(false);
    peer.cluster_level_max = 0;
    peer.Start();
  }
  FakeCluster cluster;
};

TEST_F(ClusterLevelTest, EveryCommandOfTheFirstReleaseIsOfLevelOneAndNoNewerOne) {
  const google::protobuf::OneofDescriptor* what = Command::descriptor()->FindOneofByName("what");
  int first = 0;
  for (int i = 0; i < what->field_count(); ++i) {
    const google::protobuf::FieldDescriptor* field = what->field(i);
    Command command;
    command.GetReflection()->MutableMessage(&command, field);
    if (field->number() == Command::kRaiseClusterLevel) continue;  // of the level that it names
    const uint32_t level = LevelOf(command);
    EXPECT_EQ(level == 1, field->number() <= Command::kSetRelocator) << field->name();
    EXPECT_LE(level, kMax) << field->name() << " has no line in command_level.cc";
    first += level == 1;
  }
  EXPECT_EQ(first, 37);
  EXPECT_EQ(LevelOf(Raise(2)), 2u);
}

TEST_F(ClusterLevelTest, CommandsAddedAfterLevelThreeWaitForLevelFour) {
  const google::protobuf::OneofDescriptor* what = Command::descriptor()->FindOneofByName("what");
  for (int i = 0; i < what->field_count(); ++i) {
    const google::protobuf::FieldDescriptor* field = what->field(i);
    Command command;
    command.GetReflection()->MutableMessage(&command, field);
    EXPECT_EQ(LevelOf(command) >= 4, field->number() > Command::kCompleteMaintenance)
        << field->name();
  }
}

TEST_F(ClusterLevelTest, NodesLearnOfLevelFourFromTheDisksSection) {
  cluster.Standard();
  ASSERT_TRUE(Do(Raise(3)).ok());
  const Section before = SectionsAbove(cluster.state(), "disks", 0, TakesChanges::kNo).at(0);
  EXPECT_EQ(before.disks().cluster_level(), 0u);
  ASSERT_TRUE(Do(Raise(4)).ok());
  const auto after = SectionsAbove(cluster.state(), "disks", before.version(), TakesChanges::kNo);
  ASSERT_EQ(after.size(), 1u);
  EXPECT_EQ(after[0].disks().cluster_level(), 4u);
}

TEST_F(ClusterLevelTest, ARaiseWaitsForEveryKnownProgramAlsoOneThatIsDown) {
  cluster.Standard();
  cluster.AddClient(7);
  MakeOld(cluster.node(2));
  MakeOld(cluster.client(7));
  cluster.Run(Duration::Millis(500));
  ASSERT_TRUE(cluster.node(2).registered && cluster.client(7).registered);
  cluster.client(7).Kill(false);
  cluster.Run(Duration::Millis(100));

  const uint64_t log_end = cluster.medium.last_index;
  const absl::Status held = Do(Raise(kMax));
  EXPECT_TRUE(absl::IsFailedPrecondition(held)) << held;
  EXPECT_TRUE(Has(held, "of node 2, client 7; upgrade")) << held;
  EXPECT_TRUE(Has(held, "'service node 2 forget'")) << held;
  EXPECT_EQ(cluster.medium.last_index, log_end);
  EXPECT_EQ(cluster.medium.level, 1u);  // old programs can still open the log

  Command forget;
  forget.mutable_forget_service()->set_client(7);
  ASSERT_TRUE(Do(forget).ok());
  cluster.node(2).Kill(false);
  cluster.node(2).cluster_level_max = kMax;
  cluster.node(2).Start();
  cluster.Run(Duration::Millis(500));
  const absl::Status raised = Do(Raise(kMax));
  ASSERT_TRUE(raised.ok()) << raised;
  EXPECT_EQ(cluster.state().cluster_level(), kMax);
  EXPECT_EQ(cluster.medium.level, kMax);
  cluster.RestartLeader();
  EXPECT_EQ(cluster.state().cluster_level(), kMax);
}

TEST_F(ClusterLevelTest, OnceRaisedOldProgramsAreRefusedForGood) {
  cluster.Standard();
  ASSERT_TRUE(Do(Raise(kMax)).ok());
  for (FakePeer* peer : {static_cast<FakePeer*>(&cluster.AddNode(9)),
                         static_cast<FakePeer*>(&cluster.AddClient(9))}) {
    cluster.Run(Duration::Millis(200));
    EXPECT_TRUE(peer->registered);
    MakeOld(*peer);
    cluster.Run(Duration::Millis(200));
    EXPECT_FALSE(peer->registered);
    EXPECT_TRUE(peer->refused_for_good);
    EXPECT_NE(peer->refusal.find("install the release that the others run"), std::string::npos)
        << peer->refusal;
  }
}

// It came while the raise was on its way into the log.
TEST_F(ClusterLevelTest, AnOldNodeThatRegistersJustBeforeTheRaiseStopsIt) {
  cluster.Standard();
  FakeNode& late = cluster.AddNode(9);
  cluster.Run(Duration::Millis(200));
  late.Kill(false);
  late.cluster_level_max = 0;
  late.Start();
  const absl::Status held = Do(Raise(kMax));
  EXPECT_TRUE(Has(held, "node 9")) << held;
  EXPECT_EQ(cluster.state().cluster_level(), 1u);
  cluster.Run(Duration::Millis(200));
  EXPECT_TRUE(late.registered);
}

TEST_F(ClusterLevelTest, ThereIsNoWayBackAndNoLevelThatThisProgramDoesNotKnow) {
  cluster.Standard();
  ASSERT_TRUE(Do(Raise(kMax)).ok());
  const auto again = cluster.Do(Raise(1));
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_FALSE(again->changed());
  EXPECT_EQ(cluster.state().cluster_level(), kMax);
  const uint64_t log_end = cluster.medium.last_index;
  EXPECT_TRUE(absl::IsFailedPrecondition(Do(Raise(kMax + 1))));
  EXPECT_EQ(cluster.medium.last_index, log_end);
  EXPECT_EQ(cluster.medium.level, kMax);
}

TEST_F(ClusterLevelTest, ACommandAboveTheLevelNeverReachesTheLog) {
  cluster.Standard();
  const uint64_t log_end = cluster.medium.last_index;
  const absl::Status refused = Do(FutureCommand());
  EXPECT_TRUE(absl::IsFailedPrecondition(refused)) << refused;
  EXPECT_TRUE(Has(refused, "the cluster, which is at level 1")) << refused;
  EXPECT_EQ(cluster.medium.last_index, log_end);
}

TEST_F(ClusterLevelTest, ALogWithAnUnknownCommandStopsTheDaemonBeforeItIsApplied) {
  cluster.Standard();
  cluster.StopLeader();
  const std::string before = cluster.Dump();
  cluster.medium.entries[++cluster.medium.last_index] = FutureCommand().SerializeAsString();
  EXPECT_DEATH(cluster.StartLeader(), "the log has a command of a newer release");
  cluster.medium.entries[cluster.medium.last_index] = Raise(kMax + 1).SerializeAsString();
  EXPECT_DEATH(cluster.StartLeader(), "the log has a command of a newer release");
  EXPECT_EQ(cluster.Dump(), before);
}

// The folder of a daemon that shares its log is not closed by a raise.
TEST_F(ClusterLevelTest, AStateOfAHigherLevelIsRefused) {
  ClusterRecord record;
  record.set_level(kMax + 1);
  env::KeyValueBatch batch;
  batch.Put(kClusterKey, record.SerializeAsString());
  ASSERT_TRUE(cluster.store.Write(batch, true).ok());
  EXPECT_TRUE(Has(State(cluster.store).Load(), "of a newer release"));
}

TEST_F(ClusterLevelTest, ABackupNamesTheLevelAndBringsItBack) {
  cluster.Standard();
  EXPECT_EQ(cluster.TakeBackup().substr(0, 8), "SPMETA01");  // the first release restores it
  ASSERT_TRUE(Do(Raise(2)).ok());
  std::string backup = cluster.TakeBackup();
  EXPECT_EQ(backup.substr(0, 8), "SPMETA02");
  cluster.RestoreFrom(backup);
  EXPECT_EQ(cluster.state().cluster_level(), 2u);

  backup.replace(0, 8, "SPMETA99");
  env::MemoryKeyValueStore store;
  const absl::Status newer = Restore(backup, store);
  EXPECT_TRUE(absl::IsFailedPrecondition(newer)) << newer;
  EXPECT_TRUE(Has(newer, "restore it with a newer release")) << newer;
}

}  // namespace
}  // namespace storpool::metadata
