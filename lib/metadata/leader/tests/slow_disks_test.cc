#include "lib/metadata/leader/disks/slow_disks.h"

#include <gtest/gtest.h>

#include <map>

#include "absl/strings/match.h"
#include "lib/control/released_texts.h"
#include "lib/metadata/leader/testing/fake_cluster.h"

namespace storpool::metadata {
namespace {

constexpr Duration kBeat = Duration::Millis(700);

// Disks 10, 20 and 30 of nodes 1, 2 and 3, and 11 of node 1.
class SlowDisksTest : public testing::Test {
 protected:
  // What writes take lasts for `time`; returns who was told to leave.
  std::set<uint32_t> Pass(Duration time) {
    std::set<uint32_t> told;
    for (const Instant end = now_ + time; now_ < end; now_ = now_ + kBeat) {
      for (const auto& [disk, us] : write_us_) {
        DiskRoom room;
        room.set_disk(disk);
        room.set_write_us(us);
        room.set_read_us(read_us_[disk]);
        room.set_lag_us(lag_us_[disk / 10]);
        slow_.Heard(disk / 10, kind_, room, now_);
      }
      const auto slow = slow_.Tick(
          out_on_, [this](uint32_t disk) { return !only_copies_.contains(disk); }, now_);
      if (slow.why.empty()) continue;
      told.insert(slow.disk);
      last_ = slow;
    }
    return told;
  }

  Instant now_ = Instant::FromNanos(1'000'000'000'000);
  std::string kind_ = "ssd";
  std::map<uint32_t, uint32_t> write_us_ = {{10, 700}, {11, 800}, {20, 900}, {30, 900}};
  std::map<uint32_t, uint32_t> read_us_;
  std::map<uint32_t, uint32_t> lag_us_;  // by node
  std::set<uint32_t> out_on_, only_copies_;
  SlowDisks slow_;
  SlowDisks::Slow last_;
};

TEST_F(SlowDisksTest, OneThatIsSlowForTenSecondsLeaves) {
  EXPECT_TRUE(Pass(Duration::Seconds(60)).empty());
  write_us_[20] = 100'000;
  EXPECT_TRUE(Pass(Duration::Seconds(9)).empty());
  EXPECT_EQ(Pass(Duration::Seconds(6)), (std::set<uint32_t>{20}));
  EXPECT_EQ(last_.node, 2u);
  EXPECT_EQ(last_.measure, SlowDisk::WRITES);
  EXPECT_EQ(last_.enough_us, 8000u) << "ten times what the others take";
  // Below level 6 only the text is stored.
  EXPECT_EQ(control::CauseInReleasedText("disk 20 failed: " + last_.why).reason(), "diskSlow");
  EXPECT_TRUE(absl::StrContains(last_.why, "a write takes 100.0 ms, against 0.8 ms on similar"))
      << last_.why;
}

TEST_F(SlowDisksTest, ReadsAreLookedAtApart) {
  read_us_ = {{10, 200}, {20, 200}, {30, 80'000}};
  EXPECT_EQ(Pass(Duration::Seconds(15)), (std::set<uint32_t>{30}));
}

TEST_F(SlowDisksTest, ASlowNodeIsBlamedInsteadOfItsDrives) {
  lag_us_ = {{1, 16'000}, {2, 9'000}, {3, 9'000}};
  EXPECT_TRUE(Pass(Duration::Seconds(60)).empty()) << "all nodes are busy";
  lag_us_[2] = lag_us_[3] = 100;
  write_us_[11] = 20'000;
  EXPECT_EQ(Pass(Duration::Seconds(15)), (std::set<uint32_t>{10, 11}));
  EXPECT_EQ(last_.measure, SlowDisk::NODE_LAG);
  EXPECT_EQ(control::CauseInReleasedText(last_.why).reason(), "nodeSlow") << last_.why;
}

TEST_F(SlowDisksTest, StallsAreNoSlowness) {
  for (int i = 0; i < 20; ++i) {
    write_us_[20] = 200'000;
    EXPECT_TRUE(Pass(kBeat * 3).empty());
    write_us_[20] = 500;
    EXPECT_TRUE(Pass(kBeat).empty());
  }
}

TEST_F(SlowDisksTest, NobodyLeavesWhereAllAreSlow) {
  for (auto& [disk, us] : write_us_) us = 100'000 + disk * 1000;
  EXPECT_TRUE(Pass(Duration::Seconds(60)).empty());
  write_us_[20] = 500;  // nor where half of the others are
  EXPECT_TRUE(Pass(Duration::Seconds(60)).empty());
}

TEST_F(SlowDisksTest, WhatIsFastEnoughIsNotCompared) {
  write_us_[20] = 4900;
  EXPECT_TRUE(Pass(Duration::Seconds(60)).empty());
  kind_ = "hdd";
  write_us_[20] = 29'000;
  EXPECT_TRUE(Pass(Duration::Seconds(60)).empty());
}

TEST_F(SlowDisksTest, TheSecondNodeKeepsItsDisks) {
  write_us_ = {{10, 90'000}, {11, 90'000}, {20, 90'000}, {30, 600},
               {40, 600},    {50, 600},    {60, 600}};
  EXPECT_EQ(Pass(Duration::Seconds(14)), (std::set<uint32_t>{10, 11})) << "both of one node";
  out_on_ = {1};
  write_us_.erase(10);
  write_us_.erase(11);
  EXPECT_TRUE(Pass(Duration::Seconds(60)).empty());
  out_on_.clear();
  EXPECT_EQ(Pass(Duration::Seconds(1)), (std::set<uint32_t>{20}));
}

TEST_F(SlowDisksTest, AnOnlyCopyStays) {
  write_us_[20] = 100'000;
  only_copies_ = {20};
  EXPECT_TRUE(Pass(Duration::Seconds(60)).empty());
  ASSERT_EQ(slow_.kept().size(), 1u);
  EXPECT_EQ(slow_.kept()[0].disk, 20u);
  only_copies_.clear();
  EXPECT_EQ(Pass(Duration::Seconds(1)), (std::set<uint32_t>{20}));
}

TEST_F(SlowDisksTest, WithoutTwoOthersThereIsNothingToCompareWith) {
  write_us_ = {{10, 300}, {11, 300}, {20, 100'000}};
  EXPECT_EQ(Pass(Duration::Seconds(15)), (std::set<uint32_t>{20}));
  write_us_.erase(11);
  EXPECT_TRUE(Pass(Duration::Seconds(60)).empty());
}

TEST(SlowOrdersTest, ItsNodeIsToldWhileAllMirrorsServe) {
  FakeCluster cluster;
  cluster.Standard();
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  for (uint32_t id : {1, 2, 3}) cluster.node(id).write_us = 500;
  cluster.Run(Duration::Seconds(5));
  cluster.node(2).write_us = 100'000;
  cluster.node(3).Kill(true);  // chains lack a mirror
  cluster.Run(Duration::Seconds(20));
  EXPECT_TRUE(cluster.node(2).slow_orders.empty());
  cluster.node(3).Start();
  cluster.Run(Duration::Seconds(20));
  ASSERT_FALSE(cluster.node(2).slow_orders.empty());
  const SlowDisk& order = cluster.node(2).slow_orders.front();
  EXPECT_EQ(order.disk(), 20u);
  EXPECT_EQ(order.incarnation(), cluster.node(2).disks[0].incarnation());
  EXPECT_TRUE(cluster.node(1).slow_orders.empty());
  ToMetadata failed;
  failed.mutable_disk_failed()->set_disk(20);
  failed.mutable_disk_failed()->set_reason("disk 20 failed: " + order.reason());
  cluster.node(2).Say(failed);
  cluster.node(1).write_us = 100'000;
  cluster.node(2).write_us = 500;
  cluster.Run(Duration::Seconds(30));
  EXPECT_EQ(cluster.state().FindDisk(20)->disk().state(), Disk::EJECTED);
  EXPECT_TRUE(cluster.node(1).slow_orders.empty());
}

}  // namespace
}  // namespace storpool::metadata
