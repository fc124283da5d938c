// Which placement groups the disks of a new host join.
#include "lib/host/activation.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace storpool::host {
namespace {

using Groups = std::map<std::string, std::vector<uint32_t>>;

class GroupsTest : public testing::Test {
 protected:
  Groups Join(const std::vector<std::string>& classes, const std::string& site = "") {
    uint32_t id = ++node_ * 100;
    HostInfo& host = *hosts_.add_hosts();
    host.add_nodes(node_);
    host.mutable_host()->set_site(site);
    for (const std::string& device_class : classes) {
      Disk& disk = *list_.add_disks()->mutable_disk();
      disk.set_id(++id);
      disk.set_node(node_);
      disk.set_state(Disk::UP);
      disk.set_device_class(device_class);
    }
    Groups groups = GroupsForNode(list_, hosts_, node_);
    for (DiskInfo& info : *list_.mutable_disks()) {
      for (const auto& [name, disks] : groups) {
        if (std::ranges::count(disks, info.disk().id()) != 0) info.add_placement_groups(name);
      }
    }
    EXPECT_EQ(GroupsForNode(list_, hosts_, node_), groups) << "a repeated join decides otherwise";
    return groups;
  }

  bool Says(const std::string& part) {
    return DescribeDefaultGroup(list_, hosts_, node_).find(part) != std::string::npos;
  }

  DiskListAnswer list_;
  HostListAnswer hosts_;
  uint32_t node_ = 0;
};

TEST_F(GroupsTest, DefaultTakesHardDisksOnlyToSpanThreeHosts) {
  EXPECT_EQ(Join({"hdd", "nvme"}), (Groups{{"default", {102}}, {"hdd", {101}}, {"nvme", {102}}}));
  EXPECT_EQ(Join({"ssd", "hdd"}), (Groups{{"default", {201}}, {"hdd", {202}}, {"ssd", {201}}}));
  EXPECT_EQ(Join({"hdd"}), (Groups{{"default", {301}}, {"hdd", {301}}}));
  EXPECT_EQ(Join({"hdd"}), (Groups{{"hdd", {401}}}));
}

TEST_F(GroupsTest, DefaultStaysOnHardDisksIfItBeganThere) {
  EXPECT_EQ(Join({"hdd"}), (Groups{{"default", {101}}, {"hdd", {101}}}));
  EXPECT_EQ(Join({"ssd", "hdd"}), (Groups{{"default", {202}}, {"hdd", {202}}, {"ssd", {201}}}));
}

TEST_F(GroupsTest, DefaultTakesHardDisksSoThatEachSiteHoldsACopy) {
  for (int i = 0; i < 3; ++i) Join({"ssd"}, "east");
  EXPECT_FALSE(Says("default"));
  EXPECT_FALSE(Join({"hdd"}, "east").contains("default"));
  EXPECT_TRUE(Says("not in placement group default"));
  for (int i = 0; i < 2; ++i) {
    EXPECT_TRUE(Join({"hdd"}, "west").contains("default"));
    EXPECT_TRUE(Says("hard disks are in placement group default"));
    EXPECT_TRUE(Says("site west holds a copy"));
  }
  Join({"ssd"}, "west");
  EXPECT_FALSE(Join({"hdd"}, "west").contains("default"));
  Join({"ssd"}, "north");
  EXPECT_FALSE(Join({"hdd"}, "south").contains("default")) << "three sites have flash";
}

TEST_F(GroupsTest, ASiteOfFlashJoinsADefaultOfHardDisks) {
  for (int i = 0; i < 3; ++i) Join({"hdd"}, "east");
  EXPECT_TRUE(Join({"ssd"}, "west").contains("default"));
  EXPECT_TRUE(Says("site west holds a copy"));
}

}  // namespace
}  // namespace storpool::host
