// What a writer is told when it becomes the only one (5.13).
#include <gtest/gtest.h>

#include "lib/metadata/leader/testing/fake_cluster.h"

namespace storpool::metadata {
namespace {

// Else it could take a read in the old epoch, which the other may still write, for its seed.
TEST(SoleWritersTest, AWriterThatStaysIsBoundByTheNamesOfAForcedDetach) {
  FakeCluster cluster;
  cluster.Standard();
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  Command command;
  command.mutable_raise_cluster_level()->set_to(model::kDirectReadsLevel);
  ASSERT_TRUE(cluster.Do(command).ok());
  for (const uint32_t client : {1, 2}) {
    cluster.AddClient(client);
    cluster.Run(Duration::Millis(200));
    command.mutable_attach()->set_volume("v");
    command.mutable_attach()->set_client(client);
    ASSERT_TRUE(cluster.Do(command).ok());
    cluster.Run(Duration::Seconds(3));
    ASSERT_TRUE(cluster.client(client).Find("v")->granted());
  }
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).opens = false;
  cluster.node(2).Kill(true);
  cluster.Run(Duration::Millis(500));
  command.mutable_detach()->set_volume("v");
  command.mutable_detach()->set_client(1);
  command.mutable_detach()->set_force(true);
  ASSERT_TRUE(cluster.Do(command).ok());
  cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(cluster.client(2).Find("v")->other_writers_size(), 0);
  EXPECT_EQ(cluster.client(2).Find("v")->floors_size(), 64);
}

}  // namespace
}  // namespace storpool::metadata
