#include <utility>

#include "gtest/gtest.h"
#include "lib/node/testing/node_fixture.h"

namespace storpool::node {
namespace {

// How long a node takes to start and to stop, when each request to a disk takes 2 ms.
std::pair<Duration, Duration> TimesWithSlowDisks(bool has_two) {
  TestCluster cluster;
  TestNode& node = cluster.AddNode(1);
  EXPECT_TRUE(node.Stop().ok());
  const auto slow = [](const env::DeviceIo&) { return Duration::Millis(2); };
  node.disk.set_latency(slow);
  if (has_two) {
    EXPECT_TRUE(node.AddSecondDisk().ok());
    node.second->set_latency(slow);
  }
  const Instant begun = cluster.clock.Now();
  EXPECT_TRUE(node.Start().ok());
  const Instant started = cluster.clock.Now();
  EXPECT_TRUE(node.log.Has(has_two ? "with 2 disks" : "with 1 disks"));
  EXPECT_TRUE(node.Stop().ok());
  return {started - begun, cluster.clock.Now() - started};
}

TEST(DrivesTest, AreOpenedAndClosedSideBySide) {
  const auto [start_of_one, stop_of_one] = TimesWithSlowDisks(false);
  const auto [start_of_two, stop_of_two] = TimesWithSlowDisks(true);
  EXPECT_GT(start_of_one, Duration::Millis(500));
  EXPECT_LE(start_of_two, start_of_one + Duration::Millis(2));
  EXPECT_LE(stop_of_two, stop_of_one + Duration::Millis(2));
}

}  // namespace
}  // namespace storpool::node
