// whatIf, and the line that says what the cluster survives. tests/sim compares the answers with
// real losses.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "lib/api/testing/losses_fixture.h"
#include "lib/health/voting.h"

namespace storpool::api {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class LossesTest : public LossesFixture {};

TEST_F(LossesTest, TheLineFollowsWhatIsDownAndTheSummaryNamesTheCauseFirst) {
  LayOut("---");
  EXPECT_EQ(Status().survival().text(), "any one host");
  cluster.node(3).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(5));
  EXPECT_EQ(Status().survival().text(), "not every disk, and no host");
  EXPECT_THAT(Status().summary(), testing::EndsWith("; node 3 is down: start it, or check its log "
                                                    "(host c); 1 volume has fewer copies"));
  EXPECT_EQ(WhatIf("hosts: 'b'")->volumes(0).effect(), WhatIfAnswer::WRITES_WAIT);
  EXPECT_EQ(WhatIf("hosts: ['a', 'b']")->volumes(0).effect(), WhatIfAnswer::LOSES_DATA);
}

TEST_F(LossesTest, ASiteWithTheQuorumIsNotSurvived) {
  LayOut("xyxy");
  EXPECT_EQ(Status().survival().text(), "any one host, but not site x");
  EXPECT_FALSE(WhatIf("sites: 'x'")->metadata_continues());
  EXPECT_EQ(WhatIf("sites: 'x'")->volumes(0).effect(), WhatIfAnswer::STOPS);
  EXPECT_TRUE(WhatIf("sites: 'y'")->survives());
  EXPECT_FALSE(WhatIf("sites: 'y'")->metadata_has_spare());
  EXPECT_TRUE(WhatIf("links {one: 'x' other: 'y'}")->survives());
}

TEST_F(LossesTest, ABrokenLinkBetweenFollowersEndsFailover) {
  LayOut("---");
  health::NoteUnreached("b", {"c:7488"}, [](const std::string&) { return true; }, quorum_.status);
  health::AddOutlook(quorum_.status);
  EXPECT_THAT(Status().warnings(),
              testing::Contains("the link between b and c is broken: if a is lost, nothing can be "
                                "changed"));
  EXPECT_THAT(Status().survival().except(), ElementsAre("host a"));
  const auto check = Parsed<MaintenanceStatusRequest>("node: 1 margins {metadata_spare_min: 0}");
  EXPECT_FALSE(Call<MaintenanceStatusAnswer>(check)->may_stop());
}

TEST_F(LossesTest, SoDoesOneBetweenMembersOfAnExternalEtcd) {
  LayOut("---");
  quorum_.status.set_etcd_is_own(false);
  quorum_.status.mutable_etcd(1)->add_unreached_members("c:7488");
  health::AddOutlook(quorum_.status);
  EXPECT_THAT(Status().warnings(),
              testing::Contains("the link between etcd at b:7488 and etcd at c:7488 is broken: if "
                                "etcd at a:7488 is lost, nothing can be changed"));
  EXPECT_THAT(Status().survival().except(), ElementsAre("host a"));
}

TEST_F(LossesTest, LinksThatCannotBeCheckedAreNoPromise) {
  LayOut("---");
  quorum_.status.set_etcd_is_own(false);
  quorum_.status.mutable_etcd(1)->set_links_are_unknown(true);
  health::AddOutlook(quorum_.status);
  EXPECT_THAT(quorum_.status.outlook(),
              testing::StartsWith("any one may be lost, if the etcd members reach each other"));
}

TEST_F(LossesTest, NoNodeOfASiteThatIsCutOffIsCalledDead) {
  LayOut("xyzy");
  health::NoteUnreached("b", {"a:7488"}, [](const std::string&) { return true; }, quorum_.status);
  for (const uint32_t node : {2, 4}) cluster.node(node).Kill(/*refused=*/false);
  cluster.Run(Duration::Seconds(10));
  EXPECT_THAT(Status().reasons(), testing::Contains(HasSubstr("d is cut off")));
  EXPECT_THAT(Status().reasons(), testing::Not(testing::Contains(HasSubstr("node 4 is down"))));
}

TEST_F(LossesTest, ASilentHostIsNotCalledDeadBeforeItsDaemonCanReport) {
  LayOut("---");
  cluster.AddClient(2, "b");
  Settle();
  cluster.node(2).mute = cluster.client(2).mute = true;
  cluster.Run(Duration::Seconds(6));
  EXPECT_THAT(Status().summary(), HasSubstr("b is down or cut off"));
  cluster.Run(Duration::Seconds(12));
  EXPECT_THAT(Status().summary(), HasSubstr("node 2 is down"));
}

TEST_F(LossesTest, AClientThatNodesHearIsCutOffAndNotToBeRestarted) {
  LayOut("---");
  AddHypervisor();
  cluster.node(2).heard_clients = {70};
  cluster.client(70).mute = true;
  cluster.Run(Duration::Seconds(12));
  EXPECT_THAT(Status().reasons(), ElementsAre(HasSubstr("it runs, but does not reach a")));
  EXPECT_EQ(Status().findings(0).remedies(0).steps(0).action(), RemedyStep::REPAIR_NETWORK);
  const auto status_of_host = [this] {
    return Call<HostListAnswer>(Parsed<HostListRequest>("name: 'h'"))->hosts(0).status();
  };
  EXPECT_EQ(status_of_host(), HostInfo::DEGRADED);
  cluster.node(2).heard_clients = {};
  cluster.Run(Duration::Seconds(2));
  EXPECT_THAT(Status().reasons(), ElementsAre(HasSubstr("has sent no heartbeat")));
  EXPECT_EQ(status_of_host(), HostInfo::DOWN);
}

TEST_F(LossesTest, NoNodeMayStopThatAGuestBehindABadLinkNeeds) {
  LayOut("---");
  AddHypervisor();
  const auto may_stop = [this](uint32_t node) {
    MaintenanceStatusRequest request;
    request.set_node(node);
    return Call<MaintenanceStatusAnswer>(request)->may_stop();
  };
  ASSERT_TRUE(may_stop(3));
  ToMetadata complaint = Parsed<ToMetadata>("suspect {node: 2 silent: true}");
  complaint.mutable_suspect()->set_address(cluster.state().FindNode(2)->address());
  cluster.client(70).Say(complaint);
  cluster.Run(Duration::Seconds(3));
  EXPECT_FALSE(may_stop(3));
  EXPECT_TRUE(may_stop(2));
}

TEST_F(LossesTest, APeerMayReconnectDuringARotation) {
  LayOut("---");
  metadata::Command rotate;
  SecretRotation& rotation = *rotate.mutable_change_security()->mutable_rotation();
  rotation = Parsed<SecretRotation>("phase: ADD number: 2 fingerprint: 7");
  ASSERT_EQ(cluster.Do(rotate).status(), absl::OkStatus());
  cluster.node(2).Kill(/*refused=*/false);
  cluster.Run(Duration::Millis(500));
  EXPECT_THAT(Status().reasons(), testing::IsEmpty());
  cluster.Run(Duration::Seconds(3));
  EXPECT_FALSE(Status().healthy());
}

TEST_F(LossesTest, NodesThatDoNotReachAFollowerEndFailover) {
  LayOut("---");
  cluster.AddClient(2, "b");
  cluster.AddClient(3, "c");
  Settle();
  const auto report = [this](bool is_blocked) {
    for (const auto& [node, daemon] : {std::pair{2, "c:7480"}, {3, "b:7480"}}) {
      ToMetadata message;
      message.mutable_suspect()->set_address(daemon);
      message.mutable_suspect()->set_silent(is_blocked);
      cluster.node(node).Say(message);
    }
  };
  report(true);
  EXPECT_THAT(Status().warnings(),
              testing::Contains(HasSubstr("node 2 cannot reach the metadata daemon at c:7480")));
  EXPECT_THAT(Status().survival().except(), ElementsAre("host a"));
  EXPECT_EQ(WhatIf("hosts: 'a'")->cut_off_hosts_size(), 2);
  EXPECT_TRUE(WhatIf("")->survives());
  EXPECT_TRUE(WhatIf("disks: 301")->survives());
  EXPECT_THAT(Call<MetadataStatusAnswer>(MetadataStatusRequest())->outlook(),
              HasSubstr("if the leader is lost, volumes may stop"));
  const auto may_stop = [this] {
    return Call<MaintenanceStatusAnswer>(Parsed<MaintenanceStatusRequest>("node: 1"))->may_stop();
  };
  EXPECT_FALSE(may_stop());
  report(false);
  EXPECT_TRUE(Status().survival().any_host());
  EXPECT_TRUE(may_stop());
}

TEST_F(LossesTest, TheLastGoodCopyOfADamagedBlockCounts) {
  LayOut("---");
  const uint64_t lineage = cluster.leader().state().FindVolume("v")->lineage();
  cluster.node(3).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(5));
  for (const uint32_t node : {1, 2}) {
    EXPECT_TRUE(WhatIf("hosts: 'c'")->survives());
    ReportDamage(node, lineage);
  }
  EXPECT_EQ(WhatIf("hosts: 'c'")->lose_data(), 1u);
  EXPECT_THAT(WhatIf("hosts: 'c'")->causes(), ElementsAre(HasSubstr("damaged")));
  EXPECT_EQ(WhatIf("hosts: 'a'")->lose_data(), 0u);
  EXPECT_THAT(Status().survival().except(), testing::Contains("host c"));
  const uint32_t last = WhatIf("disks: 301")->lose_data() > 0 ? 301 : 302;
  DiskForgetRequest forget;
  forget.set_disk(last);
  EXPECT_THAT(std::string(Call<ChangeAnswer>(forget).status().message()),
              HasSubstr("only good copy"));
  DiskRemoveRequest release;  // the first step of a replacement
  release.set_disk(last);
  EXPECT_THAT(std::string(Call<ChangeAnswer>(release).status().message()),
              HasSubstr("only good copy"));
}

TEST_F(LossesTest, TheLastGoodCopyStillCountsWhileItsHostIsBeingReplaced) {
  LayOut("---");
  const uint64_t lineage = cluster.state().FindVolume("v")->lineage();
  ASSERT_EQ(Change<SettingsUpdateRequest>("settings {rebuild_delay_seconds: 5}"), absl::OkStatus());
  cluster.node(3).Kill(/*refused=*/true);
  quorum_.status.mutable_daemons(2)->set_runs(false);
  quorum_.status.mutable_etcd(2)->set_answers(false);
  Join("d", 2, /*syncs=*/false);
  cluster.Run(Duration::Seconds(30));
  for (const auto& [id, chain] : cluster.state().chains())
    ASSERT_THAT(chain.desired(), testing::Each(testing::AllOf(testing::Ne(301), testing::Ne(302))));
  for (const uint32_t node : {1, 2}) ReportDamage(node, lineage);
  EXPECT_EQ(WhatIf("hosts: 'c'")->lose_data(), 1u);
  EXPECT_EQ(WhatIf("hosts: 'd'")->lose_data(), 0u);
  auto replace = Parsed<HostEnrollRequest>("name: 'e' address: 'e:7480' replaces: 'c' disks: 0");
  replace.set_dry_run(true);
  EXPECT_THAT(std::string(Call<HostEnrollAnswer>(replace).status().message()),
              HasSubstr("to give that data up"));
  replace.set_force(true);
  EXPECT_EQ(Call<HostEnrollAnswer>(replace).status(), absl::OkStatus());
}

TEST_F(LossesTest, AnyBlockMayBeDamagedOnADiskThatHasMoreThanItLists) {
  LayOut("---");
  cluster.node(3).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(5));
  for (const uint32_t node : {1, 2}) {
    EXPECT_TRUE(WhatIf("hosts: 'c'")->survives());
    ToMetadata message;
    for (const uint32_t disk : {100 * node + 1, 100 * node + 2}) {
      DiskRoom& room = *message.mutable_heartbeat()->add_disks();
      room = *cluster.leader().live().room(disk);
      room.mutable_scrub()->set_more_lost(true);
    }
    cluster.node(node).Say(message);
  }
  EXPECT_EQ(WhatIf("hosts: 'c'")->lose_data(), 1u);
  EXPECT_THAT(
      std::string(Call<ChangeAnswer>(Parsed<DiskForgetRequest>("disk: 301")).status().message()),
      HasSubstr("only good copy"));
}

TEST_F(LossesTest, AnOlderCopyIsKeptWhileTheCurrentOnesCannotReportDamage) {
  LayOut("---");
  const auto forget = [this] {
    return Call<ChangeAnswer>(Parsed<DiskForgetRequest>("disk: 301")).status();
  };
  for (const uint32_t node : {3, 2, 1}) {
    cluster.node(node).Kill(/*refused=*/true);
    cluster.Run(Duration::Seconds(5));
  }
  EXPECT_THAT(std::string(forget().message()), HasSubstr("may be needed"));
  cluster.node(1).Start();
  Settle();
  EXPECT_EQ(forget(), absl::OkStatus());
}

TEST_F(LossesTest, AHostWithoutDisksThatDoesNotReachAFollowerIsNamed) {
  LayOut("---");
  cluster.AddClient(70, "hypervisor");
  Settle();
  ToMetadata message;
  message.mutable_suspect()->set_address("b:7480");
  message.mutable_suspect()->set_silent(true);
  cluster.client(70).Say(message);
  EXPECT_THAT(Status().warnings(),
              testing::Contains(HasSubstr("client 70 cannot reach the metadata daemon at b:7480")));
  EXPECT_THAT(WhatIf("hosts: 'a'")->cut_off_hosts(), ElementsAre("hypervisor"));
  EXPECT_THAT(WhatIf("hosts: 'c'")->cut_off_hosts(), testing::IsEmpty());
}

TEST_F(LossesTest, ALowerReplicationKeepsTheLastGoodCopy) {
  LayOut("---");
  cluster.node(3).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(5));
  const uint64_t lineage = cluster.state().FindVolume("v")->lineage();
  for (const uint32_t node : {1, 2})
    cluster.node(node).scrub.emplace().add_lost()->set_lineage(lineage);
  cluster.Run(Duration::Seconds(2));
  const auto whole_rows = [this] {
    return std::ranges::count_if(cluster.state().chains(), [](const auto& chain) {
      return chain.second.desired_size() == 3;
    });
  };
  ASSERT_EQ(Change<TemplateUpdateRequest>("name: 'default' replication: 2 propagate: true"),
            absl::OkStatus());
  cluster.Run(Duration::Seconds(10));
  EXPECT_EQ(WhatIf("hosts: 'c'")->lose_data(), 1u);
  EXPECT_THAT(cluster.leader().live().relocation_blocked(),
              HasSubstr("a surplus mirror that is out"));
  EXPECT_EQ(whole_rows(), 1);
  for (const uint32_t node : {1, 2}) cluster.node(node).scrub.emplace();
  cluster.Run(Duration::Seconds(10));
  EXPECT_EQ(cluster.leader().live().relocation_blocked(), "");
  EXPECT_EQ(whole_rows(), 0);
}

TEST_F(LossesTest, AnAbsentMirrorComesBeforeABackup) {
  LayOut("---");
  const uint64_t lineage = cluster.state().FindVolume("v")->lineage();
  const auto first_remedy = [&] {
    for (const uint32_t node : {1, 2}) ReportDamage(node, lineage);
    const StatusAnswer status = Status();
    const auto found = std::ranges::find(status.findings(), "blocks-lost", &Finding::kind);
    return found == status.findings().end() ? "" : found->remedies(0).text();
  };
  EXPECT_THAT(first_remedy(), HasSubstr("from a backup"));
  cluster.node(3).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(5));
  EXPECT_THAT(first_remedy(), HasSubstr("first bring back disk 30"));
}

TEST_F(LossesTest, DamageInASnapshotCountsForWhatReadsIt) {
  LayOut("---");
  ASSERT_TRUE(cluster.CreateVolume("other", "default").ok());
  ASSERT_TRUE(cluster.Snapshot({"v"}).ok());
  Settle();
  ASSERT_TRUE(Clone("name: 'k' parent: 's-v'").ok());
  const Volume snapshot = *cluster.state().FindVolume("s-v");
  for (const uint32_t node : {1, 2}) ReportDamage(node, snapshot.lineage(), snapshot.layer());
  const WhatIfAnswer answer = WhatIf("hosts: 'c'").value();
  std::vector<std::string> lost;
  for (const auto& volume : answer.volumes())
    if (volume.effect() == WhatIfAnswer::LOSES_DATA) lost.push_back(volume.name());
  EXPECT_THAT(lost, testing::UnorderedElementsAre("v", "s-v", "k"));
}

TEST_F(LossesTest, AnExternalEtcdMemberMayRunOnAnyHost) {
  LayOut("---");
  quorum_.status.set_etcd_is_own(false);
  for (auto& member : *quorum_.status.mutable_etcd())
    member.set_address("other-" + member.address());
  EXPECT_TRUE(Status().survival().any_host());
  quorum_.status.mutable_etcd(2)->set_answers(false);
  EXPECT_FALSE(WhatIf("hosts: 'b'")->metadata_continues());
  EXPECT_TRUE(WhatIf("hosts: 'b'")->volumes(0).uncertain());
  EXPECT_THAT(WhatIf("hosts: 'b'")->causes(), testing::Contains(HasSubstr("external etcd")));
  const auto check = Parsed<MaintenanceStatusRequest>("node: 2");
  EXPECT_THAT(Call<MaintenanceStatusAnswer>(check)->notes(),
              testing::Contains(HasSubstr("etcd needs all")));
}

TEST_F(LossesTest, APlannedRestartOfEtcdIsANote) {
  LayOut("-");
  quorum_.status.mutable_etcd(0)->set_answers(false);
  quorum_.status.mutable_daemons(0)->set_restarts_member(true);
  health::AddOutlook(quorum_.status);
  EXPECT_TRUE(Status().healthy()) << Status().summary();
  quorum_.status.mutable_daemons(0)->set_restarts_member(false);
  health::AddOutlook(quorum_.status);
  EXPECT_FALSE(Status().healthy());
}

// The leader hears neither b nor, through b, the leader of etcd.
TEST_F(LossesTest, ACutInOneDirectionIsNoReasonToRestartTheLeader) {
  LayOut("---");
  quorum_.status.mutable_etcd(0)->set_lacks_majority(true);
  quorum_.status.mutable_etcd(1)->set_answers(false);
  quorum_.status.mutable_etcd(1)->add_unreached_from("a");
  quorum_.status.mutable_etcd(0)->add_unreached_from("b");
  const StatusAnswer status = Status();
  const auto votes = std::ranges::find(status.findings(), "metadata-votes", &Finding::kind);
  ASSERT_NE(votes, status.findings().end());
  EXPECT_THAT(votes->text(), HasSubstr("only 2 of 3"));
  EXPECT_THAT(votes->remedies(0).text(), HasSubstr("fix the network"));
  for (const Finding::Remedy& remedy : votes->remedies())
    EXPECT_TRUE(remedy.host() != "a" || remedy.commands().empty()) << remedy.text();
}

TEST_F(LossesTest, ForceIsAdvisedForARemovalOnlyIfEnoughDisksStay) {
  Join("a", 1);
  Join("b", 1);
  Join("c", 1);
  ASSERT_TRUE(cluster.CreateVolume("v", "default").ok());
  EXPECT_THAT(Change<HostRemoveRequest>("name: 'c'").message(),
              HasSubstr("or lower the replication"));
}

TEST_F(LossesTest, NothingFailsOverWhileARestoreWaits) {
  LayOut("---");
  Join("d", 1, true);
  cluster.RestoreFrom(cluster.TakeBackup());
  Administer(&quorum_);
  for (const uint32_t node : {1, 2, 3}) cluster.node(node).Start();
  cluster.Run(Duration::Seconds(10));
  ASSERT_TRUE(cluster.state().cluster().restoring());
  EXPECT_THAT(WhatIf("disks: 301")->causes(), testing::Contains(HasSubstr("the restore")));
  EXPECT_FALSE(Status().survival().any_disk());
}

TEST_F(LossesTest, TheStatusOfAVolumeSaysThatItsWritesWait) {
  LayOut("---");
  const auto reason_without = [this](uint32_t node) {
    cluster.node(node).Kill(/*refused=*/true);
    cluster.Run(Duration::Seconds(5));
    return Call<VolumeStatusAnswer>(VolumeStatusRequest())->volumes(0).reason();
  };
  EXPECT_THAT(reason_without(3), HasSubstr("I/O continues"));
  EXPECT_THAT(reason_without(2), HasSubstr("chains wait: they have fewer than 2 copies"));
}

TEST_F(LossesTest, TheStatusOfSmallVolumesAgreesWithWhatIf) {
  LayOut("---");
  ASSERT_EQ(Change<TemplateCreateRequest>("name: 'u' replication: 1"), absl::OkStatus());
  for (int i = 0; i < 12; ++i)
    ASSERT_TRUE(cluster.CreateVolume("w" + std::to_string(i), "u", kChunkBytes).ok());
  Settle();
  const int64_t lost = WhatIf("hosts: 'c'")->lose_data();
  ASSERT_TRUE(lost > 0 && lost < 12);
  cluster.node(3).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(5));
  const auto status = Call<VolumeStatusAnswer>(VolumeStatusRequest());
  EXPECT_EQ(std::ranges::count(status->volumes(), "down", &VolumeStatus::status), lost);
}

TEST_F(LossesTest, UnknownPartsAreRefused) {
  LayOut("---");
  for (const char* text : {"hosts: 'z'", "disks: 4000", "racks: 'r'", "sites: 'x'", "witness: true",
                           "links {one: 'a' other: 'z'}", "links {one: 'a' other: 'a'}"}) {
    EXPECT_FALSE(WhatIf(text).ok()) << text;
  }
}

}  // namespace
}  // namespace storpool::api
