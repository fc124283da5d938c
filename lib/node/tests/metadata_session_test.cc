// A node's talk with metadata.
#include <algorithm>

#include "lib/node/testing/node_fixture.h"

namespace storpool::node {
namespace {

// Metadata that comes back while a node ends would count on its disks.
TEST(MetadataSessionTest, ANodeThatEndsDoesNotRegisterAgain) {
  TestCluster cluster;
  TestNode& node = cluster.AddNode(3);
  const auto registers = [&cluster] {
    return std::ranges::count_if(cluster.received, [](const ToMetadata& message) {
      return message.message_case() == ToMetadata::kRegister;
    });
  };
  cluster.RunFor(Duration::Seconds(1));
  node.link->Break();
  cluster.RunFor(Duration::Seconds(1));
  EXPECT_EQ(registers(), 2);
  bool stopped = false;
  node.node->Stop([&stopped](const absl::Status&) { stopped = true; });
  ASSERT_TRUE(cluster.RunUntil(Duration::Seconds(5), [&stopped] { return stopped; }));
  node.link->Break();
  cluster.RunFor(Duration::Seconds(1));
  EXPECT_EQ(registers(), 2);
  node.Crash();
}

}  // namespace
}  // namespace storpool::node
