// A disk's failure against the restart of its node.
#include <gtest/gtest.h>

#include "lib/metadata/leader/testing/fake_cluster.h"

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

}  // namespace
}  // namespace storpool::metadata
