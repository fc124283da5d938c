// A clone has the name, the address and the id of its original. Only its host slot differs.
#include "lib/metadata/leader/peers/id_guard.h"

#include "gtest/gtest.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/metadata/state/cluster/enrollment.h"
#include "lib/metadata/state/cluster/hosts.h"

namespace storpool::metadata {
namespace {

class IdGuardTest : public testing::TestWithParam<PeerKind> {
 protected:
  void SetUp() override {
    cluster.Standard();
    cluster.AddClient(1);
    Command raise;
    raise.mutable_raise_cluster_level()->set_to(model::kHostsLevel);
    ASSERT_TRUE(cluster.Do(raise).ok());
    original().host_slot = 1;
    clone().host_slot = 2;
    ASSERT_TRUE(Restarts(original()));
  }
  void TearDown() override { clone().Kill(false); }

  FakePeer& Pick(FakePeer& node, FakePeer& client) {
    return GetParam() == PeerKind::kNode ? node : client;
  }
  FakePeer& original() { return Pick(cluster.node(1), cluster.client(1)); }
  FakePeer& clone() { return Pick(cloned_node, cloned_client); }
  // No time passes in these three.
  bool IsAdmitted(FakePeer& peer) {
    cluster.reactor.RunUntilIdle();
    peer.Pump();
    return peer.registered;
  }
  bool Asks(FakePeer& peer) {
    peer.Cut();
    peer.Connect();
    return IsAdmitted(peer);
  }
  bool Restarts(FakePeer& peer) {
    peer.Kill(false);
    peer.Start();
    return IsAdmitted(peer);
  }
  void ExpectCloneRefusedFor(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      ASSERT_FALSE(Asks(clone())) << "after " << i << " s";
      cluster.Run(Duration::Seconds(1));
    }
  }
  size_t duplicates() { return cluster.leader().id_guard().Duplicates().size(); }

  FakeCluster cluster;
  FakeNode cloned_node{cluster, 1};
  FakeClient cloned_client{cluster, 1};
};

TEST_P(IdGuardTest, TheOwnerKeepsItsIdWhenTheCloneReachesANewLeaderFirst) {
  cluster.RestartLeader();
  EXPECT_FALSE(Asks(clone()));
  EXPECT_TRUE(Asks(original()));
}

TEST_P(IdGuardTest, TheOwnerKeepsItsIdWhenItsLinkBreaks) {
  cluster.Run(Duration::Seconds(10));
  original().Cut();
  EXPECT_FALSE(Asks(clone()));
  EXPECT_TRUE(Asks(original()));
}

TEST_P(IdGuardTest, TheOwnerKeepsItsIdWhileItsRegistrationIsInTheLog) {
  original().Kill(false);
  cluster.Run(Duration::Seconds(10));
  original().Start();
  EXPECT_FALSE(Asks(clone()));
  EXPECT_TRUE(IsAdmitted(original()));
}

struct NodeAt : FakeNode {
  NodeAt(FakeCluster& cluster, uint32_t id, std::string its_ip, uint32_t disk)
      : FakeNode(cluster, id), ip(std::move(its_ip)) {
    host = "h";
    host_slot = disk;
    disks = {cluster.node(1).disks.front()};
    disks[0].set_id(disk);
    disks[0].set_store(disk);
  }
  std::string remote_host() const override { return ip; }
  std::string ip;
};

TEST_P(IdGuardTest, AReplacementTakesItsIdBackFromTheLostMachine) {
  Command raise, enroll;
  raise.mutable_raise_cluster_level()->set_to(kReplacementLevel);
  ASSERT_TRUE(cluster.Do(raise).ok());
  enroll.mutable_enroll_host()->set_name("h");
  enroll.mutable_enroll_host()->set_address("10.0.0.4:7480");
  enroll.mutable_enroll_host()->add_disks(0);
  ASSERT_TRUE(cluster.Do(enroll).ok());
  const uint32_t id = FindHost(cluster.state().records(), "h")->enrollment().id();
  NodeAt lost(cluster, id, "10.0.0.2", 901), replacement(cluster, id, "10.0.0.4", 902);
  ASSERT_TRUE(Restarts(lost));
  EXPECT_TRUE(Restarts(replacement));
  EXPECT_FALSE(Asks(lost));
  lost.Kill(false);
  replacement.Kill(false);
}

TEST_P(IdGuardTest, ARestartDoesNotWait) {
  EXPECT_TRUE(Restarts(original()));
  cluster.RestartLeader();
  EXPECT_TRUE(Restarts(original()));
}

TEST_P(IdGuardTest, AReplacementWaitsForTheEjectionTime) {
  original().Kill(false);
  cluster.RestartLeader();
  ExpectCloneRefusedFor(3);
  EXPECT_TRUE(Asks(clone()));
  EXPECT_EQ(duplicates(), 0u);
}

TEST_P(IdGuardTest, ADuplicateStaysOutThroughARebootOfTheOwnerAndAFailover) {
  ExpectCloneRefusedFor(8);
  EXPECT_TRUE(clone().refused_for_good);
  original().Kill(true);
  cluster.RestartLeader();
  ExpectCloneRefusedFor(100);
  original().host_slot = 3;
  EXPECT_TRUE(Restarts(original()));
  EXPECT_EQ(duplicates(), 1u);
}

TEST_P(IdGuardTest, ADuplicateThatWasStoppedIsForgottenAndCanReplaceTheOwner) {
  ExpectCloneRefusedFor(8);
  original().Kill(true);
  cluster.Run(IdGuard::kForgetAfter);
  cluster.RestartLeader();
  EXPECT_EQ(duplicates(), 0u);
  cluster.Run(cluster.options.ejection);
  EXPECT_TRUE(Restarts(clone()));
}

INSTANTIATE_TEST_SUITE_P(Roles, IdGuardTest, testing::Values(PeerKind::kNode, PeerKind::kClient));

}  // namespace
}  // namespace storpool::metadata
