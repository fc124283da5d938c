#include "lib/kubernetes/nodes.h"

#include <gtest/gtest.h>

namespace storpool::kubernetes {
namespace {

TEST(NodesTest, SizesBecomeFilesInTheDirectory) {
  const auto nodes =
      ParseNodes("a drives=2G,/dev/sdb,1G site=x address=fd00::1\n\nw witness\n", "/d");
  ASSERT_TRUE(nodes.ok()) << nodes.status();
  const StorageNode& node = nodes->at("a");
  ASSERT_EQ(node.drives.size(), 3u);
  EXPECT_EQ(node.drives[1].create_bytes, 0u);
  EXPECT_EQ(node.drives[2].path, "/d/disk2");
  EXPECT_EQ(node.drives[2].create_bytes, 1u << 30);
  EXPECT_EQ(node.site + node.rack + node.address, "xfd00::1");
  EXPECT_TRUE(nodes->at("w").drives.empty());
}

TEST(NodesTest, WhatIsNotUnderstoodIsRefused) {
  for (const char* line : {"a", "a drives=", "a drives=/srv/file", "a drives=sdb", "a drives=0",
                           "a drives=1G witness", "a drives=1G site=two words", "a =", "= ="}) {
    EXPECT_TRUE(absl::IsInvalidArgument(ParseNodes(line, "/d").status())) << line;
  }
}

}  // namespace
}  // namespace storpool::kubernetes
