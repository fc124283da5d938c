// A disk's failure against the restart of its node.
#include <gtest/gtest.h>

#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/metadata/state/chains/chains.h"

namespace storpool::metadata {
namespace {

TEST(DiskLossesTest, AFailureThatIsLoggedLateDoesNotEjectTheNextLife) {
  FakeCluster cluster;
  cluster.Standard();
  for (const bool loses_link : {false, true}) {
    ToMetadata failed;
    failed.mutable_disk_failed()->set_disk(30);
    failed.mutable_disk_failed()->set_reason("read error");
    cluster.node(3).Say(failed);
    cluster.node(3).Kill(false);
    cluster.node(3).Start();
    if (loses_link) {
      cluster.node(3).Cut();
      cluster.reactor.RunUntilIdle();
    }
    cluster.Run(Duration::Seconds(5));
    EXPECT_EQ(cluster.state().FindDisk(30)->disk().state(), Disk::UP) << loses_link;
  }
}

TEST(DiskLossesTest, ADiskThatIsReplacedAmidItsPromotionAndAFenceIsSyncedAgain) {
  FakeCluster cluster;
  cluster.Standard();
  cluster.AddClient(1);
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  Command attach, detach;
  attach.mutable_attach()->set_volume("v");
  attach.mutable_attach()->set_client(1);
  attach.mutable_attach()->set_rights(READ_WRITE);
  detach.mutable_detach()->set_volume("v");
  detach.mutable_detach()->set_all(true);
  detach.mutable_detach()->set_force(true);
  cluster.Run(Duration::Millis(200));
  ASSERT_TRUE(cluster.Do(attach).ok());
  FakeNode& node = cluster.node(2);
  node.promotes = false;
  node.Kill(true);
  cluster.Run(Duration::Seconds(1));
  node.Start();
  cluster.Run(Duration::Seconds(1));
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).opens = false;
  node.Promote();
  cluster.Run(Duration::Millis(200));
  ASSERT_EQ(cluster.Open(), 0u);

  cluster.node(3).Cut();  // The leader names nothing until it is back.
  node.Kill(false);
  node.disks[0].set_store(0xd15c9999);
  node.Start();
  cluster.reactor.RunUntilIdle();
  ASSERT_TRUE(cluster.Do(detach).ok());
  const auto named = [&cluster] {
    return *FindMember(cluster.state().chains().begin()->second.config().named(), 20);
  };
  ASSERT_EQ(named().role(), CHAIN_ROLE_SERVING);
  ASSERT_EQ(named().store(), 0xd15c9999);

  cluster.node(3).Connect();
  cluster.Run(Duration::Millis(500));
  EXPECT_EQ(named().role(), CHAIN_ROLE_SYNCING);
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).opens = true;
  node.promotes = true;
  cluster.Run(Duration::Seconds(10));
  EXPECT_EQ(cluster.FullyServing(3), 64u);
}

TEST(DiskLossesTest, AChainOpensForTheFirstTimeWithoutADiskThatHasYetToDropIt) {
  FakeCluster cluster;
  cluster.StartLeader();
  cluster.Init();
  Command group, create;
  group.mutable_update_group()->set_name("default");
  for (const uint32_t id : {1, 2, 3}) {
    cluster.AddNode(id).opens = false;
    group.mutable_update_group()->add_add_disks(id * 10);
  }
  cluster.Run(Duration::Millis(500));
  ASSERT_TRUE(cluster.Do(group).ok());
  create.mutable_create_template()->set_name("t");
  create.mutable_create_template()->set_replication(2);
  ASSERT_TRUE(cluster.Do(create).ok());
  const auto lose = [&cluster](uint32_t node) {
    cluster.Run(Duration::Seconds(1));
    cluster.node(node).Kill(true);
    cluster.Run(Duration::Seconds(5));
    Command forget;
    forget.mutable_forget_disk()->set_disk(node * 10);
    ASSERT_TRUE(cluster.Do(forget).ok());
    cluster.Run(Duration::Seconds(20));
  };
  lose(2);
  cluster.node(2).Start();
  cluster.Run(Duration::Seconds(1));
  ASSERT_FALSE(cluster.state().formers().empty());
  ASSERT_TRUE(cluster.Do(group).ok());
  lose(3);
  for (const uint32_t id : {1, 2}) cluster.node(id).opens = true;
  cluster.Run(Duration::Seconds(60));
  EXPECT_EQ(cluster.FullyServing(2), 64u);
}

TEST(DiskLossesTest, NothingIsAnnouncedBeforeItIsLogged) {
  FakeCluster cluster;
  cluster.Standard();
  ASSERT_EQ(cluster.node(1).chains.size(), 64u);
  cluster.node(2).Kill(/*refused=*/true);
  for (const bool logs : {false, true}) {
    cluster.log().set_leading(logs);
    cluster.Run(Duration::Seconds(2));
    for (const auto& [raw, held] : cluster.node(1).chains) EXPECT_EQ(held.epoch, logs ? 2u : 1u);
  }
}

TEST(DiskLossesTest, TheTimeOfDayNeitherEjectsNorKeepsANode) {
  FakeCluster cluster;
  cluster.Standard();
  cluster.clock.wrong_by_seconds = 86'400;
  cluster.Run(Duration::Seconds(2));
  for (const auto& [raw, held] : cluster.node(1).chains) EXPECT_EQ(held.epoch, 1u);
  cluster.node(2).mute = true;
  cluster.clock.wrong_by_seconds = -86'400;
  cluster.Run(Duration::Seconds(10));
  EXPECT_EQ(cluster.FullyServing(3), 0u);
  EXPECT_EQ(cluster.Open(), 64u);
}

}  // namespace
}  // namespace storpool::metadata
