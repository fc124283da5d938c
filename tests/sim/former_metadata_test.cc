// Metadata that was given up by a restore comes back (design 6.20).
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "lib/base/digest.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

using testing::HasSubstr;

// Two sites. Node 1 and the guest's client are in that of the former metadata.
class FormerMetadataTest : public testing::Test {
 protected:
  static constexpr char kGuestHost[] = "client11";
  static constexpr int kRestoredRound = 4;  // is written while that site is lost

  SimMetadata& metadata() { return cluster_.metadata(); }
  SimClient& guest_client() { return cluster_.more_clients().front(); }
  bool FormerHasStopped() { return metadata().former().history_guard().given_up_for().has_value(); }
  bool IsUp(uint32_t node) { return metadata().leader().live().node(node).up; }
  bool HasFinding(const std::string& kind) { return scene_.FindingOf(kind).has_value(); }
  bool FormerHasFinding(const std::string& kind) {
    metadata().SwapWithFormer();
    const bool has = HasFinding(kind);
    metadata().SwapWithFormer();
    return has;
  }

  void SeparateSites(bool apart) {
    ControlNetwork& control = cluster_.site().control;
    for (const char* there : {"node1", kGuestHost}) {
      control.Cut(there, ControlNetwork::kMetadata, apart);
      for (const char* here : {"node2", "client1"}) {
        control.Cut(here, SimMetadata::kFormer, apart);
        cluster_.FailLink(here, there, apart ? env::LinkFault::kNoRoute : env::LinkFault::kNone);
      }
    }
  }
  void ContinueWithout(uint32_t node) {
    metadata().Start();
    scene_.Run(10);
    ServiceForgetRequest forget;
    forget.set_node(node);
    ASSERT_EQ(scene_.Call(forget).status(), absl::OkStatus());
    scene_.Run(15);
    ASSERT_FALSE(scene_.state().cluster().restoring());
  }
  void Restore(const std::string& backup = "") {
    metadata().GiveUp(backup);
    metadata().Start();
    scene_.Run(20);
    ASSERT_FALSE(scene_.state().cluster().restoring());
  }
  void LoseSite() {
    scene_.node(1).Crash(/*power_lost=*/true);
    guest_client().Crash();
    metadata().GiveUp();
    ContinueWithout(1);
    guest_client().Start();  // as a guest on another machine, which is then turned off
    scene_.WriteRound(kRestoredRound);
    guest_client().Crash();
    cluster_.site().control.ForgetHistory(kGuestHost);
    SeparateSites(true);
  }
  void PowerReturns() {
    scene_.node(1).Start();
    guest_client().Start();
  }
  // The former side writes round 2 before the link returns.
  void MeetAfterWrites() {
    LoseSite();
    metadata().StartFormer();
    PowerReturns();
    scene_.Run(20);
    scene_.WriteRound(2);
    ASSERT_FALSE(FormerHasStopped());
    SeparateSites(false);
    scene_.Run(20);
  }
  void Delete(const std::string& name, bool snapshot) {
    VolumeDeleteRequest remove;
    remove.set_name(name);
    remove.set_snapshot(snapshot);
    remove.set_skip_trash(!snapshot);
    ASSERT_EQ(scene_.Call(remove).status(), absl::OkStatus());
    scene_.Run(10);
  }
  void Keep() {
    RollbackConfirmRequest keep;
    keep.set_keep_this_side(true);
    ASSERT_EQ(scene_.Call(keep).status(), absl::OkStatus());
    scene_.Run(40);
  }
  void ExpectKeptAsideAndHeal(uint32_t disk, const std::vector<int>& rounds) {
    EXPECT_TRUE(scene_.Holds(rounds));
    EXPECT_TRUE(HasFinding("copies-kept-aside"));
    RecoverDiscardRequest discard;
    discard.set_disk(disk);
    ASSERT_EQ(scene_.Call(discard).status(), absl::OkStatus());
    EXPECT_TRUE(scene_.Heals());
    EXPECT_TRUE(scene_.Holds(rounds));
  }

  RecoveryScene scene_{{.nodes = 2, .copies = 2, .level = model::kHistoriesLevel}};
  Cluster& cluster_ = scene_.cluster();
};

TEST_F(FormerMetadataTest, StopsWhenTheSitesMeetAndItsWritesAreKeptAside) {
  MeetAfterWrites();
  ASSERT_TRUE(FormerHasStopped());
  EXPECT_TRUE(FormerHasFinding("metadata-given-up"));
  EXPECT_TRUE(HasFinding("former-metadata"));
  EXPECT_FALSE(IsUp(1));

  metadata().StopFormer();
  cluster_.site().control.CutOff(SimMetadata::kFormer, true);
  metadata().StartFormer();
  scene_.Run(5);
  metadata().SwapWithFormer();
  TemplateDeleteRequest change;
  change.set_name("t");
  EXPECT_THAT(scene_.Call(change).status().ToString(), HasSubstr("given up"));
  metadata().SwapWithFormer();

  Keep();
  EXPECT_FALSE(HasFinding("former-metadata"));
  EXPECT_TRUE(IsUp(1));
  ExpectKeptAsideAndHeal(101, {1, kRestoredRound});
}

// No write tells these disks from a mirror that was merely away.
TEST_F(FormerMetadataTest, ANodeThatHasFreedAVolumeOrSnapshotStaysOut) {
  scene_.Create("gone");
  scene_.Attach("gone");
  scene_.WriteRound(1, "gone");
  scene_.Detach("gone");
  SnapshotCreateRequest snapshot;
  snapshot.add_volumes()->set_volume("a");
  snapshot.mutable_volumes(0)->set_name("s");
  ASSERT_EQ(scene_.Call(snapshot).status(), absl::OkStatus());
  scene_.Run(5);
  LoseSite();
  metadata().StartFormer();
  scene_.node(1).Start();
  scene_.Run(20);
  metadata().SwapWithFormer();
  Delete("gone", /*snapshot=*/false);
  Delete("s", /*snapshot=*/true);
  metadata().SwapWithFormer();
  metadata().StopFormer();  // The two never meet.
  SeparateSites(false);
  scene_.Run(20);
  EXPECT_FALSE(IsUp(1));
  EXPECT_FALSE(HasFinding("node-down"));
  EXPECT_THAT(scene_.FindingOf("node-kept-out").value_or(Finding()).cause(),
              HasSubstr("freed volume gone, snapshot s"));

  Delete("gone", /*snapshot=*/false);
  EXPECT_THAT(scene_.FindingOf("node-kept-out").value_or(Finding()).cause(),
              HasSubstr("freed snapshot s"));
  scene_.Stop({1});
  scene_.ReplaceDrive(1);
  scene_.Start({1});
  guest_client().Start();
  EXPECT_FALSE(HasFinding("node-kept-out"));
  EXPECT_TRUE(scene_.Heals());
  EXPECT_TRUE(scene_.Holds({1, kRestoredRound}));
}

TEST_F(FormerMetadataTest, NoTokenChoosesASideOrUsesTheFormerOne) {
  MeetAfterWrites();
  const auto ask = [this](const google::protobuf::Message& request, const auto& answer) {
    const auto visitor = std::make_shared<metadata::Visitor>();
    visitor->set_key(metadata::Visitor::TOKEN_FILE);
    absl::Status outcome;
    metadata().admin().Run(request, std::shared_ptr<google::protobuf::Message>(answer.New()),
                           metadata::Caller().As(visitor), [&](absl::Status s) { outcome = s; });
    scene_.Run(10);
    return outcome.code();
  };
  RollbackConfirmRequest keep;
  keep.set_keep_this_side(true);
  EXPECT_EQ(ask(keep, ChangeAnswer()), absl::StatusCode::kPermissionDenied);
  EXPECT_EQ(ask(TokenListRequest(), TokenListAnswer()), absl::StatusCode::kOk);
  metadata().SwapWithFormer();
  EXPECT_EQ(ask(keep, ChangeAnswer()), absl::StatusCode::kPermissionDenied);
  EXPECT_EQ(ask(TokenListRequest(), TokenListAnswer()), absl::StatusCode::kUnavailable);
  EXPECT_EQ(ask(StatusRequest(), StatusAnswer()), absl::StatusCode::kOk);
}

TEST_F(FormerMetadataTest, ItsClientsStopEvenIfTheyDoNotReachTheRestoredOne) {
  LoseSite();
  metadata().StartFormer();
  PowerReturns();
  scene_.Run(20);
  scene_.WriteRound(2);
  cluster_.site().control.Cut("node2", SimMetadata::kFormer, false);
  scene_.Run(10);
  EXPECT_EQ(scene_.Do(block::BlockOp::kWrite, 0, kBlockBytes, 3),
            absl::NotFoundError("no session"));
}

TEST_F(FormerMetadataTest, CanBeKeptInstead) {
  MeetAfterWrites();
  metadata().SwapWithFormer();
  Keep();
  EXPECT_FALSE(HasFinding("metadata-given-up"));
  EXPECT_FALSE(HasFinding("former-metadata"));
  EXPECT_TRUE(FormerHasStopped());  // which is the restored one now
  EXPECT_TRUE(IsUp(2));
  EXPECT_FALSE(scene_.state().cluster().has_rollback());
  ExpectKeptAsideAndHeal(201, {1, 2});
}

TEST_F(FormerMetadataTest, CanBeKeptIfAllNodesHaveFollowedTheRestore) {
  Restore();
  scene_.WriteRound(2);
  metadata().StartFormer();
  scene_.Run(10);
  metadata().SwapWithFormer();
  Keep();
  EXPECT_TRUE(FormerHasStopped());
  EXPECT_TRUE(scene_.Holds({1, 2}));
  EXPECT_TRUE(scene_.Heals());
}

TEST_F(FormerMetadataTest, TwoRestoresDoNotStopEachOther) {
  LoseSite();
  metadata().RestoreFormer();
  PowerReturns();
  metadata().SwapWithFormer();
  ContinueWithout(2);
  scene_.WriteRound(2);
  SeparateSites(false);
  scene_.node(2).Crash(/*power_lost=*/true);
  scene_.Start({2});
  scene_.Run(20);
  EXPECT_TRUE(HasFinding("rival-metadata"));
  EXPECT_TRUE(FormerHasFinding("rival-metadata"));
  EXPECT_TRUE(IsUp(1));
  EXPECT_TRUE(metadata().former().live().node(2).up);
  scene_.WriteRound(3);

  Keep();
  EXPECT_TRUE(FormerHasStopped());
  EXPECT_FALSE(HasFinding("rival-metadata"));
  ExpectKeptAsideAndHeal(201, {1, 2, 3});
}

TEST_F(FormerMetadataTest, HostsThatMissedTheRestoreJoinIt) {
  LoseSite();
  SeparateSites(false);
  PowerReturns();
  scene_.Run(20);
  EXPECT_FALSE(HasFinding("former-metadata"));
  EXPECT_TRUE(scene_.Holds({1, kRestoredRound}));
  EXPECT_TRUE(scene_.Heals());
}

TEST_F(FormerMetadataTest, ARebootedClientOrTheDisksAloneRememberTheRestore) {
  for (const bool is_node : {false, true}) {
    Restore();
    metadata().CrashAll(/*power_lost=*/true);
    for (const auto& node : cluster_.nodes()) node->Crash(/*power_lost=*/true);
    cluster_.client().Crash();
    guest_client().Crash();
    cluster_.site().control.ForgetHistory("node1");
    metadata().StartFormer();
    is_node ? scene_.node(1).Start() : guest_client().Start();
    scene_.Run(10);
    EXPECT_TRUE(FormerHasStopped()) << is_node;
    EXPECT_FALSE(metadata().former().live().client(RecoveryScene::kClient).up);
    metadata().StopFormer();
    cluster_.Heal();
    scene_.Run(10);
    EXPECT_TRUE(scene_.Holds({1}));
  }
}

TEST_F(FormerMetadataTest, ASecondRestoreOfOneBackupReplacesTheFirst) {
  const std::string backup = metadata().Backup();
  Restore(backup);
  const uint64_t first = scene_.state().cluster().history().id();
  scene_.WriteRound(2);
  Restore(backup);
  EXPECT_THAT(scene_.state().cluster().history().replaced(), testing::ElementsAre(first));
  EXPECT_FALSE(HasFinding("rival-metadata"));
  metadata().StartFormer();
  scene_.Run(10);
  EXPECT_TRUE(FormerHasStopped());
  EXPECT_TRUE(HasFinding("former-metadata"));
  EXPECT_TRUE(scene_.Holds({1, 2}));
}

TEST_F(FormerMetadataTest, ARollbackGivesNothingUp) {
  Restore();
  const uint64_t history = scene_.state().cluster().history().id();
  metadata().TakeImage();
  scene_.Create("late");
  scene_.Run(5);
  metadata().RollBackAll();
  metadata().Start();
  scene_.Run(20);
  EXPECT_TRUE(scene_.state().cluster().has_rollback());
  EXPECT_EQ(scene_.state().cluster().history().id(), history);
  EXPECT_TRUE(scene_.state().cluster().other_sides().empty());
  EXPECT_TRUE(scene_.Holds({1}));
}

TEST_F(FormerMetadataTest, ARestoreThatNoNodeJoinsStopsNothing) {
  metadata().GiveUp();
  for (const char* node : {"node1", "node2"}) {
    cluster_.site().control.Cut(node, ControlNetwork::kMetadata, true);
  }
  metadata().Start();
  scene_.Run(10);
  ASSERT_TRUE(metadata().leader().live().client(RecoveryScene::kClient).up);
  metadata().StartFormer();
  scene_.Run(10);
  metadata().CrashAll(/*power_lost=*/true);
  scene_.Run(10);
  EXPECT_FALSE(FormerHasStopped());
  EXPECT_TRUE(metadata().former().live().client(RecoveryScene::kClient).up);
}

TEST_F(FormerMetadataTest, AVisitNeedsTheSecret) {
  struct Stranger final : control::Peer {
    void Send(const FromMetadata&) override { ++answers; }
    void Close() override {}
    int answers = 0;
  } stranger;
  metadata::Leader& leader = metadata().leader();
  ToMetadata message;
  MetadataVisit& visit = *message.mutable_visit();
  visit.set_cluster(scene_.state().cluster().uuid());
  visit.set_nonce("nonce");
  visit.set_proof(std::string(AsText(ProofOf(SecretKey("wrong"), "nonce"))));
  visit.mutable_side()->mutable_history()->set_id(7);
  leader.OnPeer(&stranger);
  leader.OnPeerMessage(&stranger, message);
  leader.OnPeerGone(&stranger, /*refused=*/false);
  EXPECT_EQ(stranger.answers, 0);
  EXPECT_FALSE(leader.history_guard().given_up_for().has_value());
}

}  // namespace
}  // namespace storpool::sim
