// What guests feel is a finding: recurring stalls, packet loss and long round trips.
#include <gtest/gtest.h>

#include <string>

#include "lib/base/reasons.h"
#include "lib/control/released_texts.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/recurring_stalls.h"

namespace storpool::sim {
namespace {

class StallsTest : public testing::TestWithParam<int> {
 protected:
  void SetUp() override {
    ASSERT_EQ(cluster_.SetUp(), absl::OkStatus());
    cluster_.load().Run(true);
    Pass(2000);
  }

  static ClusterOptions Options() {
    ClusterOptions options;
    options.seed = 1;
    options.level = model::kClusterLevelMax;
    options.guests = true;
    options.journal_bytes = uint64_t{26} << 20;
    options.load.requests_under_way = 4;
    options.load.pause_max = Duration::Millis(150);
    return options;
  }

  void Pass(int64_t ms) {
    cluster_.Await(Duration::Millis(ms), [] { return false; });
  }
  // "kind subject; " for each warning.
  std::string Warnings() {
    std::string all;
    const StatusAnswer status = StatusOf(cluster_);
    for (const Finding& finding : status.findings()) {
      if (finding.severity() != Finding::WARNING) continue;
      if (finding.kind().find("stalls") == std::string::npos &&
          !finding.kind().starts_with("link") && !finding.kind().starts_with("requests")) {
        continue;
      }
      all += finding.kind() + " " + finding.subject() + "; ";
    }
    return all;
  }
  bool IsUp(uint32_t disk) {
    return cluster_.metadata().leader().state().FindDisk(disk)->disk().state() == Disk::UP;
  }
  // As metadata reads it from a node of an older release.
  std::string ReasonInText(uint32_t disk) {
    const Disk& known = cluster_.metadata().leader().state().FindDisk(disk)->disk();
    return control::CauseInReleasedText(known.state_reason()).reason();
  }
  void StallNode(size_t id, int times, int64_t stall_ms = 1500, int64_t every_ms = 4000) {
    for (int i = 0; i < times; ++i) {
      cluster_.nodes()[id - 1]->Stall(0, Duration::Millis(stall_ms));
      Pass(every_ms);
    }
  }
  void StallDrive(uint16_t disk, int times, int64_t every_ms) {
    for (int i = 0; i < times; ++i) {
      cluster_.site().disks[DiskId(disk)].silent = true;
      Pass(1500);
      cluster_.site().disks[DiskId(disk)].silent = false;
      Pass(every_ms - 1500);
    }
  }

  Cluster cluster_{Options()};
};

TEST_P(StallsTest, TheCauseIsNamed) {
  Random random(3);
  EXPECT_EQ(RunRecurringStalls(cluster_, static_cast<StallCause>(GetParam()), random),
            absl::OkStatus());
  EXPECT_EQ(cluster_.site().work[Feature::kRecurringStalls], 1u);
}

INSTANTIATE_TEST_SUITE_P(Each, StallsTest, testing::Range(0, static_cast<int>(StallCause::kCount)));

TEST_F(StallsTest, AStallingNodeStaysOutUntilItsStallsEnd) {
  StallNode(2, 2);
  EXPECT_EQ(Warnings(), "");
  StallNode(2, 2);
  EXPECT_EQ(ReasonInText(201), reasons::kNodeSlow);
  cluster_.load().Run(false);
  for (int i = 0; i < 6; ++i) {
    ASSERT_FALSE(IsUp(201)) << i;
    StallNode(2, 1, 1500, 20'000);
  }
  EXPECT_EQ(cluster_.AwaitHealthy(Duration::Seconds(30)), absl::OkStatus());
}

TEST_F(StallsTest, AStallingDriveStaysOutUntilItsStallsEnd) {
  StallDrive(301, 4, 4000);
  EXPECT_EQ(ReasonInText(301), reasons::kDiskSlow);
  cluster_.load().Run(false);
  for (int i = 0; i < 6; ++i) {
    ASSERT_FALSE(IsUp(301)) << i;
    StallDrive(301, 1, 20'000);
  }
  EXPECT_EQ(cluster_.AwaitHealthy(Duration::Seconds(30)), absl::OkStatus());
}

TEST_F(StallsTest, AMirrorThatMinCopiesNeedsStays) {
  metadata::Command update;
  update.mutable_update_template()->mutable_update()->set_name("t");
  update.mutable_update_template()->mutable_update()->set_min_copies(3);
  ASSERT_EQ(cluster_.metadata().Do(update).status(), absl::OkStatus());
  StallNode(2, 5);
  EXPECT_TRUE(IsUp(201));
  EXPECT_EQ(Warnings(), "node-stalls node 2; ");
}

TEST_F(StallsTest, AMirrorThatWasSetAsideReturnsWhenMinCopiesNeedsIt) {
  metadata::Command update;
  update.mutable_update_template()->mutable_update()->set_name("t");
  update.mutable_update_template()->mutable_update()->set_min_copies(2);
  ASSERT_EQ(cluster_.metadata().Do(update).status(), absl::OkStatus());
  StallNode(2, 4);
  ASSERT_FALSE(IsUp(201));
  cluster_.nodes()[2]->Crash(/*power_lost=*/false);
  StallNode(2, 5);
  EXPECT_TRUE(IsUp(201));
  const StatusAnswer status = StatusOf(cluster_);
  EXPECT_EQ(std::ranges::count(status.findings(), "writes-wait", &Finding::kind), 0);
}

TEST_F(StallsTest, NobodyLeavesIfSeveralNodesStall) {
  for (int i = 0; i < 5; ++i) {
    cluster_.nodes()[0]->Stall(0, Duration::Millis(1500));
    StallNode(2, 1);
  }
  EXPECT_EQ(cluster_.CheckHealthy(), absl::OkStatus());
  EXPECT_EQ(Warnings(), "node-stalls node 1; node-stalls node 2; ");
}

TEST_F(StallsTest, ShortStallsAddUp) {
  StallNode(2, 20, 700, 1500);
  EXPECT_EQ(Warnings(), "node-stalls node 2; ");
}

TEST_F(StallsTest, WaitsWithDifferentCausesAreAFindingOfTheirClient) {
  for (const size_t node : {1, 2, 3}) StallNode(node, 1, 1500, 5000);
  EXPECT_EQ(Warnings(), "requests-wait client 1; ");
}

TEST_F(StallsTest, OneFailoverIsNoRecurringStall) {
  cluster_.Silence("node2", true);
  cluster_.nodes()[1]->Crash(/*power_lost=*/true);
  Pass(15'000);
  cluster_.Heal();
  Pass(15'000);
  EXPECT_EQ(Warnings(), "");
}

TEST_F(StallsTest, ANodeOfAnOlderReleaseIsNamedByItsHeartbeats) {
  cluster_.site().seams.to_metadata = [](const std::string&, ToMetadata& message) {
    if (message.has_heartbeat()) message.mutable_heartbeat()->clear_delays();
  };
  StallNode(2, 3, 2000, 5000);
  EXPECT_EQ(Warnings(), "node-stalls node 2; ");
}

TEST_F(StallsTest, PacketLoss) {
  Random random(1);
  cluster_.site().network.set_loss([&random](const std::string& from, const std::string& to) {
    return from == "node3" && to == "node2" && random.OneIn(1, 20);
  });
  Pass(25'000);
  EXPECT_EQ(Warnings(), "link-loses-packets nodes 2 and 3; ");
  cluster_.site().network.set_loss(nullptr);
  cluster_.load().Run(false);
  Pass(60'000);
  EXPECT_EQ(Warnings(), "");
}

TEST_F(StallsTest, ARoundTripAboveTheLimit) {
  cluster_.SetLateness("node1", "node3", Duration::Millis(4));
  Pass(25'000);
  EXPECT_EQ(Warnings(), "");
  cluster_.SetLateness("node3", "node1", Duration::Millis(2));
  Pass(25'000);
  EXPECT_EQ(Warnings(), "link-slow nodes 1 and 3; ");
  cluster_.Heal();
  Pass(2000);
  EXPECT_EQ(Warnings(), "");
}

}  // namespace
}  // namespace storpool::sim
