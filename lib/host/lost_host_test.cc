// Which disks a replacement gives up, and which groups its new disks join.
#include "lib/host/lost_host.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace storpool::host {
namespace {

class LostDisksTest : public testing::Test {
 protected:
  Disk& Add(uint32_t id, Disk::State state, const std::string& device_class,
            const std::vector<std::string>& groups = {}) {
    DiskInfo& info = *list_.add_disks();
    info.mutable_placement_groups()->Add(groups.begin(), groups.end());
    Disk& disk = *info.mutable_disk();
    disk.set_id(id);
    disk.set_node(id / 100);
    disk.set_state(state);
    disk.set_device_class(device_class);
    return disk;
  }

  DiskListAnswer list_;
};

TEST_F(LostDisksTest, OnlyMarkedDisksThatTheHostLacksAreLost) {
  for (const uint32_t id : {101, 201, 202})
    Add(id, Disk::DOWN, "ssd").set_soft_eject(Disk::SOFT_EJECT_ON);
  Add(203, Disk::DOWN, "ssd");
  Add(204, Disk::UP, "ssd").set_soft_eject(Disk::SOFT_EJECT_ON);
  Host::Enrollment enrolled;
  enrolled.set_id(2);
  enrolled.add_disks(202);
  EXPECT_EQ(LostDisksOf(list_, enrolled), std::vector<uint32_t>{201});
}

TEST_F(LostDisksTest, NewDisksFollowLostOnesOfTheirClass) {
  Add(101, Disk::UP, "ssd");
  Add(201, Disk::DOWN, "ssd", {"ssd", "fast"});
  Add(202, Disk::DOWN, "hdd", {"hdd", "archive"});
  Add(203, Disk::UP, "ssd", {"ssd", "kept"});
  Add(204, Disk::UP, "ssd");
  Add(205, Disk::UP, "hdd");
  const DisksByGroup expected = {
      {"ssd", {204}}, {"fast", {204}}, {"hdd", {205}}, {"archive", {205}}};
  EXPECT_EQ(GroupsOfLostDisks(list_, 2, {201, 202}, /*resumes=*/false), expected);
  list_.mutable_disks(4)->add_placement_groups("fast");
  EXPECT_EQ(GroupsOfLostDisks(list_, 2, {201, 202}, /*resumes=*/true), expected);
}

TEST_F(LostDisksTest, AnotherClassStillFillsTheGroups) {
  Add(201, Disk::DOWN, "hdd", {"hdd", "archive"});
  Add(202, Disk::UP, "nvme");
  EXPECT_EQ(GroupsOfLostDisks(list_, 2, {201}, /*resumes=*/false),
            (DisksByGroup{{"archive", {202}}}));
}

}  // namespace
}  // namespace storpool::host
