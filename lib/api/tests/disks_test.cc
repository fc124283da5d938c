// Disks that are to go: what is said until nothing of value is on them.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "lib/api/testing/api_fixture.h"

namespace storpool::api {
namespace {

class DisksTest : public ApiTest {
 protected:
  void SoftEject(uint32_t disk, Disk::SoftEject how) {
    DiskUpdateRequest update;
    update.set_disk(disk);
    update.set_soft_eject(how);
    ASSERT_TRUE(Call<ChangeAnswer>(update).ok());
    cluster.Run(Duration::Seconds(5));
  }
  RelocatorStatusAnswer Relocator() {
    return *Call<RelocatorStatusAnswer>(RelocatorStatusRequest());
  }
  DiskInfo FirstDisk() { return Call<DiskListAnswer>(DiskListRequest())->disks(0); }
  StatusAnswer Status() { return *Call<StatusAnswer>(StatusRequest()); }
  void RestartFirstNode() {
    cluster.node(1).Kill(true);
    cluster.node(1).Start();
    cluster.Run(Duration::Seconds(2));
  }
  VolumeStatusAnswer Volumes() { return *Call<VolumeStatusAnswer>(VolumeStatusRequest()); }
};

TEST_F(DisksTest, SoftEjectIsWorkUntilTheDiskHasNoChains) {
  EXPECT_EQ(Relocator().chains_to_move(), 0u);
  SoftEject(10, Disk::SOFT_EJECT_ON);  // three copies on three nodes: there is no other place
  EXPECT_EQ(Relocator().chains_to_move(), 64u);
  EXPECT_EQ(Relocator().volumes_to_relocate(), 1u);
  EXPECT_NE(Relocator().blocked(), "");
  EXPECT_TRUE(Volumes().volumes(0).migrating());
  EXPECT_EQ(Volumes().volumes(0).chains_to_move(), 64u);
  EXPECT_EQ(Volumes().moves_wait_for(), Relocator().blocked());
  SoftEject(10, Disk::SOFT_EJECT_PAUSED);
  EXPECT_EQ(Relocator().chains_to_move(), 64u);
  EXPECT_EQ(Relocator().blocked(), "softEject is paused on disks that have chains: 10");
  SoftEject(10, Disk::SOFT_EJECT_OFF);
  EXPECT_EQ(Relocator().chains_to_move(), 0u);
  EXPECT_EQ(Relocator().blocked(), "");
  EXPECT_FALSE(Volumes().volumes(0).migrating());
  cluster.AddNode(4);
  PlacementGroupUpdateRequest group;
  group.set_name("default");
  group.add_add_disks(40);
  ASSERT_TRUE(Call<ChangeAnswer>(group).ok());
  SoftEject(10, Disk::SOFT_EJECT_ON);
  cluster.Run(Duration::Seconds(60));
  EXPECT_EQ(Relocator().chains_to_move(), 0u) << Relocator().blocked();
  EXPECT_EQ(Call<DiskListAnswer>(DiskListRequest())->disks(0).chains(), 0u);
}

TEST_F(DisksTest, ADiskWarnsBeforeTheReservesOfItsChainsMakeItFull) {
  const auto warns_with = [this](uint64_t reserved_percent) {
    const uint64_t one_percent = cluster.node(1).disks[0].size_bytes() / 100;
    cluster.node(1).stored_bytes = 60 * one_percent;
    cluster.node(1).reserved_bytes = reserved_percent * one_percent;
    cluster.Run(Duration::Seconds(3));
    const StatusAnswer status = Status();
    return std::ranges::count(status.findings(), "disk-filling", &Finding::kind) > 0;
  };
  EXPECT_FALSE(warns_with(25));
  EXPECT_TRUE(warns_with(35));
}

TEST_F(DisksTest, ADiskThatIsBeingOpenedSaysHowFarAndItsNodeIsUp) {
  metadata::FakeNode& node = cluster.node(1);
  node.disks.clear();
  node.opening.emplace_back().set_disk(10);
  node.opening[0].set_percent(40);
  RestartFirstNode();
  cluster.Run(Duration::Seconds(20));
  EXPECT_EQ(FirstDisk().opened_percent(), 40u);
  EXPECT_EQ(FirstDisk().disk().state_reason(), "opening, 40 %");
  EXPECT_EQ(Status().nodes_up(), 3u);
  EXPECT_EQ(Status().reasons(0), "disk 10 is opening, 40 %");
  node.Kill(true);
  EXPECT_FALSE(FirstDisk().has_opened_percent());
  node.opening.clear();  // it could not be opened
  node.Start();
  cluster.Run(Duration::Seconds(2));
  EXPECT_FALSE(FirstDisk().has_opened_percent());
}

TEST_F(DisksTest, TheDeviceIsShownAtAnyLevelAndKeptFromItsOwnOn) {
  cluster.node(1).disks[0].mutable_device()->set_serial("S1");
  RestartFirstNode();
  EXPECT_EQ(FirstDisk().device().serial(), "S1");
  EXPECT_FALSE(cluster.state().FindDisk(10)->has_device());
  ASSERT_TRUE(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).ok());
  RestartFirstNode();
  cluster.node(1).Kill(true);
  admin.reset();
  cluster.RestartLeader();
  admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), Admin::Self());
  EXPECT_EQ(FirstDisk().device().serial(), "S1");
}

TEST_F(DisksTest, NewRoomIsAWarningUntilItIsTaken) {
  cluster.node(1).grown_bytes = uint64_t{2} << 40;
  cluster.Run(Duration::Seconds(2));
  EXPECT_EQ(FirstDisk().grown_bytes(), uint64_t{2} << 40);
  EXPECT_TRUE(Status().healthy());
  ASSERT_EQ(Status().warnings_size(), 1);
  EXPECT_EQ(Status().warnings(0),
            "the device of disk 10 was enlarged by 2 TiB: restart node 1 to use the new space");
  cluster.node(1).grown_bytes = 0;
  RestartFirstNode();
  EXPECT_EQ(Status().warnings_size(), 0);
}

TEST_F(DisksTest, AScrubIsOrderedOnlyWhereItIsFollowed) {
  DiskScrubRequest request;
  request.set_disk(10);
  const auto error = [&] { return metadata::ErrorName(Call<ChangeAnswer>(request).status()); };
  EXPECT_EQ(error(), "invalidParam");
  request.set_action(SCRUB_ACTION_PAUSE);
  EXPECT_EQ(error(), "notSupported");
  cluster.node(1).scrub.emplace();
  cluster.Run(Duration::Seconds(2));
  EXPECT_TRUE(Call<ChangeAnswer>(request).ok());
  EXPECT_EQ(cluster.node(1).scrub_order.action(), SCRUB_ACTION_PAUSE);
  cluster.node(1).follows_scrub_orders = false;
  EXPECT_EQ(error(), "busy");
  request.set_disk(99);
  EXPECT_EQ(error(), "objectDoesNotExist");
}

TEST_F(DisksTest, WhatAScrubCannotHealIsAReason) {
  const auto reason_of = [this](const DiskScrub& scrub) {
    cluster.node(1).scrub = scrub;
    cluster.Run(Duration::Seconds(2));
    return Status().healthy() ? "" : Status().reasons(0);
  };
  DiskScrub lost, more, pages;
  LostBlock& block = *lost.add_lost();
  block.set_lineage(cluster.state().FindVolume("v")->lineage());
  block.set_layer(1);
  block.set_offset_bytes(8192);
  EXPECT_TRUE(reason_of(lost).starts_with("4 KiB at offset 8192 of volume v are damaged"));
  ASSERT_TRUE(Call<SnapshotCreateAnswer>(SnapshotOf("v", "s")).ok());
  EXPECT_TRUE(reason_of(lost).starts_with("4 KiB at offset 8192 of snapshot s are damaged"));
  more.set_more_lost(true);
  EXPECT_TRUE(reason_of(more).starts_with("disk 10 has more damaged blocks"));
  pages.set_damaged_pages(1);
  EXPECT_TRUE(reason_of(pages).starts_with("the index of disk 10 is damaged"));
  DiskScrub differs;
  *differs.add_differences()->mutable_first() = block;
  differs.mutable_differences(0)->set_other_disk(20);
  EXPECT_TRUE(
      reason_of(differs).starts_with("disks 10 and 20 differ in the 256 KiB at offset 8192"));
  EXPECT_EQ(reason_of({}), "");
}

TEST_F(DisksTest, DrivesAreChangedOnlyByNodesThatCan) {
  DiskAddRequest add;
  const auto error = [&] { return metadata::ErrorName(Call<DiskAddAnswer>(add).status()); };
  add.set_node(60);
  EXPECT_EQ(error(), "objectDoesNotExist");
  add.set_node(1);
  add.set_path("sdb");
  EXPECT_EQ(error(), "invalidParam");
  add.set_path("/dev/sdb");
  EXPECT_EQ(error(), "notSupported");
}

TEST_F(DisksTest, AnOnlyCopyIsForgottenByForceOnly) {
  DiskForgetRequest forget;
  forget.set_disk(10);
  for (const uint32_t node : {1, 2}) {
    cluster.node(node).Kill(true);
    cluster.Run(Duration::Seconds(1));
  }
  EXPECT_TRUE(Call<ChangeAnswer>(forget).ok());  // disk 30 has all
  cluster.node(3).Kill(true);
  cluster.Run(Duration::Seconds(1));
  forget.set_disk(30);
  const absl::Status refused = Call<ChangeAnswer>(forget).status();
  EXPECT_EQ(metadata::ErrorName(refused), "busy");
  EXPECT_NE(refused.message().find("only copy of 64 chains"), std::string::npos) << refused;
  EXPECT_NE(refused.message().find("'disk 30 forget force yes'"), std::string::npos) << refused;
  forget.set_force(true);
  EXPECT_TRUE(Call<ChangeAnswer>(forget).ok());
  EXPECT_EQ(cluster.state().disks().size(), 1u);
}

}  // namespace
}  // namespace storpool::api
