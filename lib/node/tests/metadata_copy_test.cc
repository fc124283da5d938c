// A disk with a stream of the metadata copy looks to metadata like one without it.
#include "gtest/gtest.h"
#include "lib/chunkstore/testing/copy_fixture.h"
#include "lib/node/testing/node_fixture.h"

namespace storpool::node {
namespace {

// Disks 1 and 2 mirror a volume. Disk 1 has a stream, and a next one without a head.
class MetadataCopyTest : public testing::Test {
 protected:
  MetadataCopyTest() {
    for (const uint16_t id : {1, 2}) cluster.AddNode(id);
    cluster.answers_for_line = true;
    cluster.RunFor(Duration::Millis(100));
    EXPECT_TRUE(cluster.NameAndOpen({1, 2}));
    TestClient client(cluster, 1);
    client.Connect(1);
    EXPECT_EQ(client.Write(1, 10, Bytes(1)), wire::Result::kOk);
    cluster.RunFor(Duration::Seconds(1));
    WhileStopped([this](chunkstore::CopyLife& life) {
      life.WriteStream(1, bytes);
      EXPECT_TRUE(life.copy->Begin(2).ok());
      EXPECT_TRUE(life.Append(2, chunkstore::RandomBytes(2, 1 << 20)).ok());
    });
  }
  void WhileStopped(const std::function<void(chunkstore::CopyLife&)>& work) {
    TestNode& node = cluster.node(1);
    EXPECT_TRUE(node.Stop().ok());
    {
      BufferPool pool;
      chunkstore::CopyLife life(&node.disk, pool);
      ASSERT_TRUE(life.Start(std::nullopt, node.cluster_uuid).ok());
      work(life);
      EXPECT_TRUE(life.Close().ok());
    }
    EXPECT_TRUE(node.Start().ok());
    EXPECT_TRUE(cluster.NameAndOpen({1, 2}));
    cluster.RunFor(Duration::Seconds(2));
  }
  DiskRoom Room(uint16_t disk) const {
    DiskRoom last;
    for (const ToMetadata& message : cluster.received) {
      for (const DiskRoom& room : message.heartbeat().disks()) {
        if (room.disk() == disk) last = room;
      }
    }
    return last;
  }
  DiskHere Registered(uint16_t disk) const {
    DiskHere last;
    for (const ToMetadata& message : cluster.received) {
      for (const DiskHere& here : message.register_().node().disks()) {
        if (here.id() == disk) last = here;
      }
    }
    return last;
  }
  void ExpectCleanScrub() {
    FromMetadata order;
    order.mutable_scrub()->set_disk(1);
    order.mutable_scrub()->set_action(SCRUB_ACTION_START);
    cluster.Broadcast(order);
    cluster.RunFor(Duration::Seconds(10));
    const DiskScrub scrub = Room(1).scrub();
    EXPECT_NE(scrub.completed_seconds(), 0);
    EXPECT_EQ(scrub.found(), 0u);
    EXPECT_EQ(scrub.lost_size(), 0);
    EXPECT_EQ(scrub.chunks_not_compared(), 0u);
    EXPECT_EQ(std::ranges::count_if(cluster.received, &ToMetadata::has_alarm), 0);
  }

  TestCluster cluster;
  const std::string bytes = chunkstore::RandomBytes(1, 1 << 20);
};

TEST_F(MetadataCopyTest, TheDiskRegistersAndScrubsAsIfItHadNone) {
  const DiskHere here = Registered(1);
  ASSERT_EQ(here.chains_size(), 1);
  EXPECT_EQ(here.chains(0).chain(), cluster.chain().raw());
  EXPECT_EQ(here.highest_lineage(), cluster.line().lineage.value());
  EXPECT_EQ(here.size_bytes(), Registered(2).size_bytes());
  EXPECT_FALSE(here.damaged());
  EXPECT_EQ(Room(1).stored_bytes(), kBlockBytes);
  EXPECT_EQ(Room(1).stored().chains_size(), 1);
  EXPECT_EQ(Room(1).free_bytes() + bytes.size(), Room(2).free_bytes()) << "the next one is freed";
  ExpectCleanScrub();
  WhileStopped([this](chunkstore::CopyLife& life) {
    EXPECT_FALSE(life.copy->damaged());
    EXPECT_TRUE(life.ReadAll().value_or("") == bytes);
  });
}

TEST_F(MetadataCopyTest, ItsDamageRaisesNoAlarm) {
  chunkstore::DamageBytes(cluster.node(1).disk, bytes.substr(kBlockBytes, 64));
  ExpectCleanScrub();
  EXPECT_TRUE(cluster.node(1).log.Has("its metadata copy is damaged"));
  WhileStopped([](chunkstore::CopyLife& life) { EXPECT_TRUE(life.copy->damaged()); });
}

}  // namespace
}  // namespace storpool::node
