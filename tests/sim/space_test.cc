// The space that templates offer while a small node, host or site is down.
#include <gtest/gtest.h>

#include <string>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/cluster.h"
#include "lib/sim/site_faults.h"

namespace storpool::sim {
namespace {

// The disks of place 1 report a quarter of their size.
ClusterOptions OptionsWithASmallPlace(Layout layout) {
  ClusterOptions options;
  options.seed = 7;
  options.level = model::kClusterLevelMax;
  options.metadata_daemons = kPlaceCount;
  options.layout = layout;
  options.nodes = layout == Layout::kTwoHosts ? 2 : 4;
  options.replication = layout == Layout::kTwoHosts ? 2 : 3;
  options.load.pause_factor = 10;
  options.seams.to_metadata = [layout](const std::string& host, ToMetadata& message) {
    if (!host.starts_with("node") || PlaceOf(layout, host) != 1) return;
    if (message.has_register_()) {
      for (DiskHere& disk : *message.mutable_register_()->mutable_node()->mutable_disks())
        disk.set_size_bytes(disk.size_bytes() / 4);
    }
    if (!message.has_heartbeat()) return;
    for (DiskRoom& room : *message.mutable_heartbeat()->mutable_disks()) {
      room.set_usable_bytes(room.usable_bytes() / 4);
      room.set_free_bytes(room.usable_bytes() - room.stored_bytes());
    }
  };
  return options;
}

class OfferedSpaceTest : public testing::TestWithParam<std::tuple<Layout, bool>> {
 protected:
  void Pass(int seconds) {
    cluster_.Await(Duration::Seconds(seconds), [] { return false; });
  }
  void WriteFor(int seconds) {
    cluster_.load().Run(true);
    Pass(seconds);
    cluster_.load().Run(false);
    Pass(5);
  }
  TemplateInfo Offered() {
    TemplateInfo info;
    cluster_.metadata().admin().Call(TemplateListRequest(),
                                     [&info](const absl::StatusOr<TemplateListAnswer>& all) {
                                       info = all.value().templates(0);
                                     });
    return info;
  }
  void SetDown(bool is_whole_place, bool down) {
    if (is_whole_place)
      return SetSiteFault(cluster_, {.kind = SiteFault::Kind::kPowerLoss, .place = 1}, down);
    if (!down) return cluster_.Heal();
    for (size_t i = 0; i < cluster_.nodes().size(); ++i) {
      if (PlaceOf(cluster_.options().layout, absl::StrCat("node", i + 1)) == 1)
        return cluster_.nodes()[i]->Crash(/*power_lost=*/true);
    }
  }

  Cluster cluster_{OptionsWithASmallPlace(std::get<Layout>(GetParam()))};
};

TEST_P(OfferedSpaceTest, ItNeverRisesAndCountsWhatMustCatchUp) {
  ASSERT_EQ(cluster_.SetUp(), absl::OkStatus());
  ASSERT_EQ(MoveLeaderTo(cluster_, 0), absl::OkStatus());
  SettingsUpdateRequest settings;
  settings.mutable_settings()->set_rebuild_delay_seconds(3600);
  ASSERT_EQ(RunCommand(cluster_, settings), absl::OkStatus());
  WriteFor(1);
  const TemplateInfo before = Offered();
  ASSERT_GT(before.free_bytes(), 0u);

  SetDown(std::get<bool>(GetParam()), true);
  Pass(10);
  ASSERT_FALSE(StatusOf(cluster_).healthy());
  EXPECT_EQ(Offered().capacity_bytes(), before.capacity_bytes());
  EXPECT_EQ(Offered().free_bytes(), before.free_bytes());
  WriteFor(10);
  const TemplateInfo during = Offered();
  ASSERT_NE(during.stored_bytes(), before.stored_bytes());

  cluster_.metadata().CrashOne("metadata1");
  Pass(1);
  cluster_.metadata().Start();
  Pass(15);
  ASSERT_TRUE(cluster_.metadata().ready());
  EXPECT_EQ(Offered().capacity_bytes(), before.capacity_bytes());
  EXPECT_EQ(Offered().free_bytes(), during.free_bytes());

  SetDown(std::get<bool>(GetParam()), false);
  ASSERT_EQ(AwaitHealthyStatus(cluster_), absl::OkStatus());
  Pass(5);
  EXPECT_EQ(Offered().free_bytes(), during.free_bytes());
}

INSTANTIATE_TEST_SUITE_P(All, OfferedSpaceTest,
                         testing::Combine(testing::Values(Layout::kTwoHosts, Layout::kTwoSites,
                                                          Layout::kThreeSites),
                                          testing::Bool()));

}  // namespace
}  // namespace storpool::sim
