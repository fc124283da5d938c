// Hosts: their names, racks and removal, metadata's addresses, and the shutdown of the cluster.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "lib/api/metadata_group.h"
#include "lib/api/testing/api_fixture.h"
#include "lib/metadata/leader/live/sections.h"
#include "lib/metadata/state/command_level.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

// Each daemon is named as its host.
class HostedGroup final : public MetadataGroup {
 public:
  void Add(const std::string& host) {
    status.set_etcd_is_own(true);
    MetadataStatusAnswer::Daemon& daemon = *status.add_daemons();
    daemon.set_name(host);
    daemon.set_host(host);
    daemon.set_address(host + ":7480");
    daemon.set_runs(true);
    daemon.set_process(static_cast<uint64_t>(status.daemons_size()));
    MetadataStatusAnswer::EtcdMember& member = *status.add_etcd();
    member.set_name(host);
    member.set_answers(true);
  }
  MetadataStatusAnswer Status() const override { return status; }
  void Remove(const MetadataRemoveRequest& request,
              absl::AnyInvocable<void(absl::Status)> done) override {
    const auto is_it = [&](const auto& one) { return one.name() == request.daemon(); };
    status.mutable_daemons()->erase(std::ranges::find_if(status.daemons(), is_it));
    status.mutable_etcd()->erase(std::ranges::find_if(status.etcd(), is_it));
    done(absl::OkStatus());
  }
  absl::StatusOr<std::string> MakeTicket() override { return ""; }
  absl::StatusOr<std::string> TakeTicket(const std::string&) override { return ""; }

  MetadataStatusAnswer status;
};

// Hosts h1 to h4 with a node each; client 1 is on h1, client 2 on h4; metadata on h1 to h3.
class OldLevelHostsTest : public ApiTest {
 protected:
  void SetUp() override {
    ApiTest::SetUp();
    cluster.AddNode(4);
    Run(1);
    for (uint32_t id = 1; id <= 4; ++id) Restart(cluster.node(id), "h" + std::to_string(id));
    Restart(cluster.client(1), "h1");
    Restart(cluster.client(2), "h4");
    for (const char* host : {"h1", "h2", "h3"}) group_.Add(host);
    MakeAdmin();
    PlacementGroupUpdateRequest add;
    add.set_name("default");
    add.add_add_disks(40);
    ASSERT_EQ(Do(add), "");
    Run(20);
  }
  void MakeAdmin() {
    admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(),
                                    Admin::Self{"h2:7480", "0", &group_});
  }
  void FailOver() {
    cluster.RestartLeader();
    MakeAdmin();
  }
  void Run(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      admin->ContinueRemovals();
      cluster.Run(Duration::Seconds(1));
    }
  }
  void Restart(metadata::FakePeer& peer, const std::string& host) {
    peer.host = host;
    peer.stop_reason.clear();
    peer.Kill(/*refused=*/true);
    peer.Start();
    Run(2);
  }
  // Returns the error's text.
  template <class Request>
  std::string Do(const Request& request) {
    return std::string(Call<AnswerOf<Request>>(request).status().message());
  }
  std::string SetRack(const std::string& host, const std::string& rack) {
    HostUpdateRequest request;
    request.set_name(host);
    request.set_rack(rack);
    return Do(request);
  }
  std::string Remove(const std::string& host, HostRemoveRequest request = {}) {
    request.set_name(host);
    return Do(request);
  }
  std::string Forget(const std::string& host) {
    HostForgetRequest request;
    request.set_name(host);
    return Do(request);
  }
  HostInfo Info(const std::string& host) {
    HostListRequest request;
    request.set_name(host);
    return Call<HostListAnswer>(request)->hosts(0);
  }
  bool GetsRemoved(const std::string& host) {
    for (int i = 0; i < 60 && Info(host).has_removal(); ++i) Run(1);
    return Info(host).host().state() == Host::REMOVED;
  }
  Finding FindingOf(const std::string& kind) {
    const StatusAnswer status = *Call<StatusAnswer>(StatusRequest());
    const auto found = std::ranges::find(status.findings(), kind, &Finding::kind);
    return found == status.findings().end() ? Finding() : *found;
  }
  static ClusterShutdownRequest Shutdown() {
    ClusterShutdownRequest request;
    request.set_cluster_name("d.n");
    return request;
  }

  HostedGroup group_;
};

class HostsTest : public OldLevelHostsTest {
 protected:
  void SetUp() override {
    OldLevelHostsTest::SetUp();
    ASSERT_EQ(Do(ClusterLevelRaiseRequest()), "");
  }
};

TEST_F(OldLevelHostsTest, AreListedButNeitherStoredNorChanged) {
  EXPECT_THAT(Info("h4").disks(), ElementsAre(40));
  EXPECT_THAT(Info("h4").clients(), ElementsAre(2));
  EXPECT_EQ(cluster.state().FindNode(4)->host(), "");
  for (const std::string& error : {SetRack("h4", "a"), Remove("h4"), Do(Shutdown())}) {
    EXPECT_THAT(error, HasSubstr("feature level 4"));
  }
}

TEST_F(HostsTest, ANewLeaderNamesAHostThatIsDown) {
  cluster.node(4).Kill(/*refused=*/true);
  Run(1);
  EXPECT_EQ(Info("h4").status(), HostInfo::DEGRADED);
  cluster.client(2).Kill(/*refused=*/true);
  FailOver();
  Run(2);
  EXPECT_EQ(Info("h4").status(), HostInfo::DOWN);
  EXPECT_EQ(Info("h1").status(), HostInfo::UP);
  const Finding down = FindingOf("node-down");
  EXPECT_THAT(down.text(), HasSubstr("(host h4)"));
  EXPECT_EQ(down.remedies(0).host(), "h4");
  EXPECT_EQ(Call<DiskListAnswer>(DiskListRequest())->disks(3).host(), "h4");
}

TEST_F(HostsTest, ARemedyIsRenderedForWhatRunsItsDaemon) {
  cluster.node(4).runner.set_kind(Runner::STORAGE_POD);
  cluster.node(4).runner.set_kubernetes_namespace("ns");
  cluster.node(4).runner.set_kubernetes_node("worker");
  cluster.client(2).runner.set_kind(Runner::LIBRARY);
  Restart(cluster.node(4), "h4");
  Restart(cluster.client(2), "h4");

  ServiceForgetRequest forget;
  forget.set_client(2);
  absl::Status refusal;
  static_cast<Commands&>(*admin).Call(
      forget, [&](absl::StatusOr<ChangeAnswer> answer) { refusal = answer.status(); });
  Run(1);
  ASSERT_EQ(remedy::RemediesOf(refusal).size(), 1) << refusal;
  EXPECT_EQ(remedy::Format(remedy::RemediesOf(refusal)[0], ""),
            "at client 2 on h4, stop it first\n# stop the program that embeds it");

  cluster.node(4).Kill(/*refused=*/true);
  Run(2);
  const Finding::Remedy restart = FindingOf("node-down").remedies(0);
  EXPECT_THAT(restart.commands(),
              ElementsAre(testing::MatchesRegex("kubectl -n ns delete .*=worker")));
  EXPECT_THAT(restart.text(), HasSubstr("kubectl -n ns logs"));
  EXPECT_EQ(restart.steps(0).action(), RemedyStep::RESTART);
  EXPECT_EQ(restart.steps(0).host(), "h4");
}

TEST_F(OldLevelHostsTest, ARunnerIsNotStoredBelowItsLevel) {
  metadata::Command command;
  command.mutable_raise_cluster_level()->set_to(model::kRunnersLevel - 1);
  cluster.leader().Propose(command, [](const auto&) {});
  Run(1);
  ASSERT_EQ(cluster.state().cluster_level(), model::kRunnersLevel - 1);
  cluster.node(4).runner.set_kind(Runner::LIBRARY);
  cluster.client(2).runner.set_kind(Runner::LIBRARY);
  Restart(cluster.node(4), "h4");
  Restart(cluster.client(2), "h4");
  EXPECT_EQ(Info("h4").status(), HostInfo::UP);
  EXPECT_FALSE(cluster.state().FindNode(4)->has_runner());
  EXPECT_FALSE(cluster.state().FindClient(2)->has_runner());

  command.mutable_node_joined()->mutable_runner();
  EXPECT_EQ(metadata::LevelOf(command), model::kRunnersLevel);
  command.mutable_client_joined()->mutable_runner();
  EXPECT_EQ(metadata::LevelOf(command), model::kRunnersLevel);
}

TEST_F(HostsTest, ANewLeaderKnowsTheRunnerOfAHostThatIsDown) {
  cluster.node(4).runner.set_kind(Runner::STORAGE_POD);
  cluster.node(4).runner.set_kubernetes_namespace("ns; true");
  cluster.node(4).runner.set_kubernetes_node("worker");
  cluster.client(2).runner.set_kind(Runner::LIBRARY);
  Restart(cluster.node(4), "h4");
  Restart(cluster.client(2), "h4");
  cluster.node(4).Kill(/*refused=*/true);
  cluster.client(2).Kill(/*refused=*/true);
  FailOver();
  Run(20);
  const Finding down = FindingOf("node-down");
  ASSERT_FALSE(down.remedies().empty());
  EXPECT_THAT(down.remedies(0).commands(),
              ElementsAre(testing::MatchesRegex("kubectl -n NAMESPACE delete .*=worker")));
  EXPECT_EQ(cluster.state().FindClient(2)->runner().kind(), Runner::LIBRARY);
  const Section shared = metadata::SectionsAbove(cluster.state(), "disks", 0).at(0);
  EXPECT_FALSE(shared.disks().nodes(3).has_runner());
}

TEST_F(HostsTest, AnUnknownRunnerIsNotTakenForTheLeadersWithoutSayingSo) {
  cluster.node(4).Kill(/*refused=*/true);
  Run(2);
  const auto remedy_under = [this](Runner::Kind leader) {
    Admin::Self self{"h2:7480", "0", &group_};
    self.runner.set_kind(leader);
    admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), self);
    return FindingOf("node-down").remedies(0);
  };
  for (const Runner::Kind leader : {Runner::SYSTEMD, Runner::CLUSTER_RUN}) {
    EXPECT_THAT(remedy_under(leader).commands(), ElementsAre("systemctl restart storpool_node"));
  }
  EXPECT_THAT(remedy_under(Runner::SYSTEMD).text(), testing::Not(HasSubstr("is not known")));
  for (const Runner::Kind leader : {Runner::CLUSTER_RUN, Runner::STORAGE_POD, Runner::LIBRARY}) {
    EXPECT_THAT(remedy_under(leader).text(), HasSubstr("is not known"));
  }
}

TEST_F(HostsTest, ANewLeaderAssumesItsOwnRunnerForAHostThatIsDown) {
  cluster.node(4).Kill(/*refused=*/true);
  cluster.client(2).Kill(/*refused=*/true);
  cluster.RestartLeader();
  Admin::Self self{"h2:7480", "0", &group_};
  self.runner.set_kind(Runner::STORAGE_POD);
  self.runner.set_kubernetes_node("h2");
  admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), self);
  Run(20);
  const Finding down = FindingOf("host-down");
  ASSERT_FALSE(down.remedies().empty());
  EXPECT_THAT(down.remedies(0).commands(),
              ElementsAre(testing::MatchesRegex("kubectl .*nodeName=h4")));
}

TEST_F(HostsTest, AHostWithoutPowerIsDownAlthoughItsConnectionsStayOpen) {
  cluster.node(4).mute = cluster.client(2).mute = true;
  Run(11);
  EXPECT_EQ(FindingOf("host-down").text(), "h4 is down");
  EXPECT_THAT(Call<StatusAnswer>(StatusRequest())->summary(), HasSubstr(" 1/1 clients up"));
}

TEST_F(HostsTest, AHostThatIsDownIsOneFindingWithDetails) {
  cluster.node(4).Kill(/*refused=*/true);
  Run(2);
  EXPECT_EQ(FindingOf("host-down").text(), "");
  EXPECT_EQ(FindingOf("node-down").detail_of(), "");
  cluster.client(2).Kill(/*refused=*/true);
  Run(2);
  const StatusAnswer status = *Call<StatusAnswer>(StatusRequest());
  EXPECT_THAT(status.summary(), testing::EndsWith("; h4 is down; 1 volume has fewer copies"));
  EXPECT_EQ(FindingOf("node-down").detail_of(), "host h4");
  EXPECT_EQ(FindingOf("chains-degraded").detail_of(), "host h4");
}

TEST_F(HostsTest, ARemovalNamesTheHostThatItWaitsFor) {
  cluster.AddNode(5);
  Run(1);
  PlacementGroupUpdateRequest add;
  add.set_name("default");
  add.add_add_disks(50);
  ASSERT_EQ(Do(add), "");
  Run(30);
  cluster.node(3).Kill(/*refused=*/true);
  Run(2);
  ASSERT_EQ(Remove("h4"), "");
  Run(30);
  EXPECT_THAT(Info("h4").removal().DebugString(), HasSubstr("disk 30 of host h3"));
  EXPECT_THAT(FindingOf("host-removal").text(), HasSubstr("disk 30 of host h3"));
}

TEST_F(HostsTest, ARackMovesCopiesApart) {
  RelocatorSetRequest relocator;
  ASSERT_EQ(Do(relocator) + SetRack("h3", "a") + SetRack("h4", "a"), "");
  EXPECT_THAT(FindingOf("mirrors-share-fault-set").text(), HasSubstr("fault set a"));
  relocator.set_on(true);
  ASSERT_EQ(Do(relocator), "");
  Run(30);
  EXPECT_EQ(FindingOf("mirrors-share-fault-set").text(), "");
  EXPECT_EQ(cluster.state().ChainsOfDisk(10).size(), 64u);
}

TEST_F(HostsTest, ARackOutlivesRestartsAndANewHostname) {
  EXPECT_THAT(SetRack("h4", "Rack 1"), HasSubstr("invalid rack name"));
  EXPECT_THAT(SetRack("h9", "a"), HasSubstr("does not exist"));
  ASSERT_EQ(SetRack("h4", "a"), "");
  cluster.node(4).fault_set = "configured";
  for (const char* name : {"h4", "renamed"}) {
    Restart(cluster.node(4), name);
    EXPECT_EQ(cluster.state().FindNode(4)->fault_set(), "a");
  }
  ASSERT_EQ(SetRack("renamed", ""), "");
  EXPECT_THAT(Info("renamed").racks(), ElementsAre("configured"));
}

TEST_F(HostsTest, ARemovalKeepsAllCopiesAndSurvivesAFailover) {
  cluster.node(1).promotes = false;
  ASSERT_EQ(Remove("h4"), "");
  Run(5);
  EXPECT_GT(Info("h4").removal().chains_left(), 0u);
  EXPECT_EQ(FindingOf("host-removal").severity(), Finding::NOTE);
  EXPECT_EQ(Call<StatusAnswer>(StatusRequest())->chains_degraded(), 0u);
  EXPECT_EQ(cluster.node(4).stop_reason, "");
  cluster.node(1).promotes = true;
  FailOver();
  ASSERT_TRUE(GetsRemoved("h4"));
  EXPECT_EQ(cluster.FullyServing(3), 64u);
  EXPECT_EQ(cluster.state().FindDisk(40), nullptr);
  EXPECT_THAT(cluster.client(2).stop_reason, HasSubstr("was removed"));
  EXPECT_TRUE(Call<StatusAnswer>(StatusRequest())->healthy());
  EXPECT_EQ(Remove("h4"), "");
}

TEST_F(HostsTest, ARemovedHostMayRunProgramsButNoBridge) {
  ASSERT_EQ(Remove("h4"), "");
  ASSERT_TRUE(GetsRemoved("h4"));
  for (const auto& [name, is_dismissed] : {std::pair("bridge-1", true), {"bench", false}}) {
    metadata::PeerState peer;
    peer.link = &cluster.client(1);
    peer.hello.set_host("h4");
    peer.hello.set_takes_stop_order(true);
    peer.hello.mutable_client()->set_leased(true);
    peer.hello.mutable_client()->set_name(name);
    EXPECT_EQ(metadata::DismissIfRemoved(cluster.state(), peer), is_dismissed) << name;
  }
}

TEST_F(HostsTest, ALostHostIsRemovedAndReturnsOnlyOnceForgotten) {
  cluster.node(4).Kill(/*refused=*/true);
  Run(2);
  EXPECT_THAT(Forget("h4"), HasSubstr("has daemons"));
  ASSERT_EQ(Remove("h4"), "");
  ASSERT_TRUE(GetsRemoved("h4"));
  EXPECT_EQ(cluster.FullyServing(3), 64u);
  FailOver();
  Restart(cluster.node(4), "h4");
  EXPECT_THAT(cluster.node(4).stop_reason, HasSubstr("host h4 forget"));
  EXPECT_EQ(cluster.state().FindNode(4), nullptr);
  ASSERT_EQ(Forget("h4"), "");
  Restart(cluster.node(4), "h4");
  EXPECT_EQ(Info("h4").status(), HostInfo::UP);
}

TEST_F(HostsTest, ARemovalThatCannotEndChangesNothing) {
  Attach(2);
  const uint64_t generation = admin->generation();
  EXPECT_THAT(Remove("h4"), HasSubstr("client 2 has volumes attached"));
  EXPECT_THAT(Remove("h1"), HasSubstr("2 of the 3 daemons"));
  cluster.node(2).stored_bytes = cluster.node(2).disks[0].size_bytes();
  Run(1);
  EXPECT_THAT(Remove("h4"), HasSubstr("cannot take its data of template t"));
  EXPECT_EQ(admin->generation(), generation);
}

TEST_F(HostsTest, TheLastHostsThatTheCopiesNeedStay) {
  ASSERT_EQ(Remove("h4"), "");
  EXPECT_THAT(Remove("h3"), HasSubstr("cannot take its data of template t"));
}

TEST_F(HostsTest, ABlockedRemovalWarnsAndCanBeCancelled) {
  ASSERT_EQ(Remove("h4"), "");
  Attach(2);
  EXPECT_FALSE(GetsRemoved("h4"));
  EXPECT_EQ(FindingOf("host-removal").severity(), Finding::WARNING);
  HostRemoveRequest cancel;
  cancel.set_cancel(true);
  ASSERT_EQ(Remove("h4", cancel), "");
  Run(10);
  EXPECT_FALSE(cluster.state().ChainsOfDisk(40).empty());
}

TEST_F(HostsTest, ABlockedDrainAsksForADiskOnAHostThatStays) {
  cluster.node(2).opens = false;
  ASSERT_EQ(Remove("h4"), "");
  cluster.node(2).Kill(/*refused=*/true);
  Run(10);
  DiskForgetRequest forget;
  forget.set_disk(20);
  ASSERT_EQ(Do(forget), "");
  Run(10);
  EXPECT_THAT(FindingOf("drain-blocked").DebugString(), HasSubstr("disk add PATH server 1"));
}

TEST_F(HostsTest, MetadataLeavesOnlyOnceItsReplacementVotes) {
  group_.Add("h4");
  group_.status.mutable_etcd(3)->set_learner(true);
  ASSERT_EQ(Remove("h1"), "");
  EXPECT_FALSE(GetsRemoved("h1"));
  EXPECT_EQ(Info("h1").removal().step(), HostRemoval::HAND_OVER);
  ASSERT_EQ(group_.status.daemons_size(), 4);
  group_.status.mutable_etcd(3)->set_learner(false);
  EXPECT_TRUE(GetsRemoved("h1"));
  EXPECT_EQ(group_.status.daemons(0).host(), "h2");
}

TEST_F(HostsTest, ForceAcceptsTwoDaemonsButKeepsTheQuorum) {
  group_.status.mutable_etcd(2)->set_answers(false);
  HostRemoveRequest force;
  force.set_force(true);
  ASSERT_EQ(Remove("h1", force), "");
  EXPECT_FALSE(GetsRemoved("h1"));
  group_.status.mutable_etcd(2)->set_answers(true);
  EXPECT_TRUE(GetsRemoved("h1"));
}

TEST_F(HostsTest, PeersThatLearnOfFurtherDaemonsGetSignsOfLife) {
  metadata::FakeClient& old_release = cluster.AddClient(3);
  EXPECT_EQ(cluster.node(1).signs_of_life, 0);
  cluster.leader().host_orders().SetAddresses({"h1:7480", "h2:7480"});
  Run(1);
  EXPECT_GT(cluster.node(1).signs_of_life, 0);
  EXPECT_EQ(old_release.signs_of_life, 0);
}

TEST_F(HostsTest, AShutdownStopsInOrderAndChangesNoChain) {
  EXPECT_THAT(Do(ClusterShutdownRequest()), HasSubstr("must name this cluster"));
  cluster.AddClient(3);  // takes no order to stop
  std::optional<absl::StatusOr<ClusterShutdownAnswer>> answer;
  admin->Call(Shutdown(), [&](absl::StatusOr<ClusterShutdownAnswer> a) { answer = std::move(a); });
  for (const uint32_t id : {1, 2}) {
    Run(1);
    EXPECT_NE(cluster.client(id).stop_reason, "");
    EXPECT_EQ(cluster.node(1).stop_reason, "");
    cluster.client(id).Kill(/*refused=*/true);
  }
  for (uint32_t id = 1; id <= 4; ++id) {
    Run(10);
    EXPECT_NE(cluster.node(id).stop_reason, "");
    EXPECT_FALSE(cluster.state().cluster().has_stopped_daemons());
    cluster.node(id).Kill(/*refused=*/true);
  }
  Run(1);
  const auto result = answer.value_or(absl::UnknownError("no answer"));
  ASSERT_EQ(result.status(), absl::OkStatus());
  EXPECT_THAT(result->left_running(), ElementsAre("client 3"));
  EXPECT_THAT(cluster.state().cluster().stopped_daemons().processes(), ElementsAre(1, 2, 3));
  EXPECT_EQ(cluster.FullyServing(3), 64u);
  FailOver();
  Restart(cluster.node(1), "h1");
  EXPECT_EQ(cluster.node(1).stop_reason, "");
}

TEST_F(HostsTest, AShutdownNamesDaemonsThatHang) {
  ClusterShutdownAnswer answer;
  admin->Call(Shutdown(), [&](absl::StatusOr<ClusterShutdownAnswer> a) { answer = *a; });
  EXPECT_THAT(Do(Shutdown()), HasSubstr("already"));
  Run(125);
  EXPECT_EQ(answer.left_running_size(), 6);
}

}  // namespace
}  // namespace storpool::api
