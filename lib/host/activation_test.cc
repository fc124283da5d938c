// Which placement groups the disks of a new host join.
#include "lib/host/activation.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace storpool::host {
namespace {

using Groups = std::map<std::string, std::vector<uint32_t>>;

class GroupsTest : public testing::Test {
 protected:
  Groups Join(const std::vector<std::string>& classes) {
    uint32_t id = ++node_ * 100;
    for (const std::string& device_class : classes) {
      Disk& disk = *list_.add_disks()->mutable_disk();
      disk.set_id(++id);
      disk.set_node(node_);
      disk.set_state(Disk::UP);
      disk.set_device_class(device_class);
    }
    Groups groups = GroupsForNode(list_, node_);
    for (DiskInfo& info : *list_.mutable_disks()) {
      for (const auto& [name, disks] : groups) {
        if (std::ranges::count(disks, info.disk().id()) != 0) info.add_placement_groups(name);
      }
    }
    EXPECT_EQ(GroupsForNode(list_, node_), groups) << "a repeated join decides otherwise";
    return groups;
  }

  DiskListAnswer list_;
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

}  // namespace
}  // namespace storpool::host
