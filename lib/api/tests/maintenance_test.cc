// Whether a node may be stopped, what maintenance changes, and the settings of the cluster.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <span>
#include <string>

#include "lib/api/testing/api_fixture.h"

namespace storpool::api {
namespace {

using metadata::FakeNode;
using testing::HasSubstr;

class MaintenanceTest : public ApiTest {
 protected:
  MaintenanceStatusAnswer Check(uint32_t node, const MaintenanceMargins& margins = {}) {
    MaintenanceStatusRequest request;
    request.set_node(node);
    *request.mutable_margins() = margins;
    return *Call<MaintenanceStatusAnswer>(request);
  }
  absl::Status Set(uint32_t node, uint64_t seconds, const std::string& description = "") {
    MaintenanceSetRequest request;
    request.set_node(node);
    request.set_duration_seconds(seconds);
    request.set_description(description);
    return Call<ChangeAnswer>(request).status();
  }
  void RaiseLevel() { ASSERT_TRUE(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).ok()); }
  absl::Status SetMinCopies(uint32_t copies) {
    TemplateUpdateRequest request;
    request.set_name("t");
    request.set_min_copies(copies);
    return Call<ChangeAnswer>(request).status();
  }
  void AddSpareDisk() {
    cluster.AddNode(4);
    cluster.Run(Duration::Seconds(1));
    RelocatorSetRequest off;
    ASSERT_TRUE(Call<ChangeAnswer>(off).ok());
    PlacementGroupUpdateRequest add;
    add.set_name("default");
    add.add_add_disks(40);
    ASSERT_TRUE(Call<ChangeAnswer>(add).ok());
  }
  bool Finds(const std::string& kind) {
    const StatusAnswer status = *Call<StatusAnswer>(StatusRequest());
    return std::ranges::count(status.findings(), kind, &Finding::kind) > 0;
  }
  DiskInfo InfoOf(int place) { return Call<DiskListAnswer>(DiskListRequest())->disks(place); }
};

TEST_F(MaintenanceTest, WhatOlderProgramsWouldPassOverWaitsForTheLevel) {
  EXPECT_TRUE(Check(1).may_stop());
  EXPECT_THAT(std::string(Set(1, 60).message()), HasSubstr("needs feature level 3"));
  EXPECT_THAT(std::string(SetMinCopies(2).message()), HasSubstr("needs feature level 3"));
  EXPECT_FALSE(Call<ChangeAnswer>(SettingsUpdateRequest()).ok());
}

TEST_F(MaintenanceTest, NodesInMaintenanceCountAsStopped) {
  RaiseLevel();
  EXPECT_TRUE(Set(1, 60).ok());
  EXPECT_THAT(Check(2).notes(0), HasSubstr("only one copy"));
  EXPECT_TRUE(Set(2, 60).ok());
  EXPECT_THAT(std::string(Set(3, 60).message()),
              HasSubstr("no copy: complete the maintenance of node 1, 2"));
  EXPECT_TRUE(Set(2, 120).ok());  // It is prolonged.
  MaintenanceCompleteRequest complete;
  complete.set_node(1);
  ASSERT_TRUE(Call<ChangeAnswer>(complete).ok());
  EXPECT_TRUE(Check(3).may_stop());
}

TEST_F(MaintenanceTest, BadInputChangesNothing) {
  RaiseLevel();
  EXPECT_TRUE(absl::IsNotFound(Set(9, 60)));
  EXPECT_TRUE(absl::IsInvalidArgument(Set(1, 0)));
  EXPECT_TRUE(absl::IsInvalidArgument(Set(1, UINT64_MAX)));
  EXPECT_TRUE(absl::IsInvalidArgument(Set(1, 60, "two\nlines")));
  EXPECT_TRUE(absl::IsInvalidArgument(SetMinCopies(4)));
  SettingsUpdateRequest settings;
  settings.mutable_settings()->set_rebuild_delay_seconds(UINT64_MAX);
  EXPECT_TRUE(absl::IsInvalidArgument(Call<ChangeAnswer>(settings).status()));
  EXPECT_EQ(Call<MaintenanceListAnswer>(MaintenanceListRequest())->nodes_size(), 0);
}

TEST_F(MaintenanceTest, EachMarginCounts) {
  RaiseLevel();
  ASSERT_TRUE(Set(1, 60).ok());
  std::array<MaintenanceMargins, 4> margins;
  margins[0].set_copies_min(2);
  margins[1].set_copies_lacking_max(1);
  margins[2].set_nodes_max(1);
  for (const MaintenanceMargins& one : std::span(margins).first(3)) {
    EXPECT_TRUE(Check(1, one).may_stop()) << one.DebugString();
    EXPECT_FALSE(Check(2, one).may_stop()) << one.DebugString();
  }
  margins[3].set_metadata_spare_min(1);
  EXPECT_FALSE(Check(1, margins[3]).may_stop());
}

TEST_F(MaintenanceTest, ItSaysWhatToWaitFor) {
  RaiseLevel();
  ASSERT_TRUE(SetMinCopies(2).ok());
  cluster.node(1).mute = true;
  cluster.Run(Duration::Seconds(2));
  EXPECT_THAT(Check(2).obstacles(0), HasSubstr("node 1 has just stopped responding"));
  cluster.node(1).Kill(true);
  cluster.Run(Duration::Seconds(5));
  EXPECT_THAT(Check(2).obstacles(0), HasSubstr("fewer than 2 copies: bring back disks 10"));
  EXPECT_FALSE(Check(2).passes_by_itself());
  cluster.node(1).mute = cluster.node(1).promotes = false;
  cluster.node(1).Start();
  cluster.Run(Duration::Seconds(5));
  EXPECT_THAT(Check(2).obstacles(0), HasSubstr("wait until disks 10 have synced"));
  EXPECT_TRUE(Check(2).passes_by_itself());
  EXPECT_TRUE(Check(1).may_stop());
}

TEST_F(MaintenanceTest, ClientsLearnHowManyCopiesTheirWritesNeed) {
  RaiseLevel();
  Attach(1);
  ASSERT_TRUE(SetMinCopies(2).ok());
  cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(cluster.client(1).Find("v")->min_copies(), 2u);
  TemplateDeleteRequest remove;
  remove.set_name("t");
  ASSERT_TRUE(Call<ChangeAnswer>(remove).ok());
  cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(cluster.client(1).Find("v")->min_copies(), 0u);
}

TEST_F(MaintenanceTest, TheRebuildWaitsForTheDelayAndForMaintenance) {
  RaiseLevel();
  AddSpareDisk();
  SettingsUpdateRequest settings;
  settings.mutable_settings()->set_rebuild_delay_seconds(20);
  ASSERT_TRUE(Call<ChangeAnswer>(settings).ok());
  ASSERT_TRUE(Set(1, 60).ok());
  cluster.node(1).Kill(true);
  cluster.Run(Duration::Seconds(30));
  EXPECT_EQ(Call<StatusAnswer>(StatusRequest())->alarms_size(), 0);
  admin.reset();
  cluster.RestartLeader();
  admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), Admin::Self());
  cluster.Run(Duration::Seconds(25));
  EXPECT_NEAR(InfoOf(0).rebuild_in_seconds(), 5, 1);
  EXPECT_EQ(InfoOf(3).chains(), 0u);
  cluster.Run(Duration::Seconds(30));
  EXPECT_EQ(InfoOf(3).chains(), 64u);
}

TEST_F(MaintenanceTest, WhatIsUnderWayIsAFindingUntilItIsOver) {
  RaiseLevel();
  ASSERT_TRUE(Set(1, 60).ok());
  EXPECT_TRUE(Finds("maintenance"));
  const auto let = [this](bool FakeNode::*what, bool may) {
    for (uint32_t id = 1; id <= 4; ++id) cluster.node(id).*what = may;
  };
  AddSpareDisk();
  let(&FakeNode::opens, false);
  RelocatorSetRequest on;
  on.set_on(true);
  ASSERT_TRUE(Call<ChangeAnswer>(on).ok());
  cluster.Run(Duration::Seconds(2));
  EXPECT_TRUE(Finds("chains-moving"));
  EXPECT_TRUE(Finds("chains-changing"));
  let(&FakeNode::opens, true);
  cluster.Run(Duration::Seconds(120));
  for (const char* kind : {"maintenance", "chains-moving", "chains-changing"})
    EXPECT_FALSE(Finds(kind)) << kind;
}

TEST_F(MaintenanceTest, WhatIsDoneCountsUntilTheWorkIsOver) {
  cluster.node(1).Kill(true);
  cluster.Run(Duration::Seconds(2));
  cluster.node(1).promotes = false;
  cluster.node(1).Start();
  cluster.Run(Duration::Seconds(2));
  ToMetadata beat, progress;
  beat.mutable_heartbeat()->mutable_activity()->add_disks()->set_copied_bytes_per_second(1000);
  const ChainConfig config = cluster.state().chains().begin()->second.config().named();
  ResyncLeft& left = *progress.mutable_member_bases()->add_resyncs();
  left.set_chain(config.chain());
  left.set_epoch(config.epoch());
  left.set_disk(10);
  cluster.node(2).Say(progress);
  for (int second = 0; second < 4; ++second) {
    cluster.node(2).Say(beat);
    cluster.Run(Duration::Seconds(1));
  }
  const auto work = Call<GovernorStatusAnswer>(GovernorStatusRequest())->work(0);
  EXPECT_EQ(work.kind(), "resync");
  EXPECT_NEAR(work.done_bytes(), 4000, 1000);
  cluster.node(1).promotes = true;
  cluster.node(1).Promote();
  cluster.Run(Duration::Seconds(10));
  EXPECT_EQ(cluster.leader().live().activities().copied_bytes(), 0u);
}

TEST_F(MaintenanceTest, NodesLearnTheLimitAlsoWhenTheyComeLater) {
  RaiseLevel();
  SettingsUpdateRequest settings;
  settings.mutable_settings()->set_background_limit_bytes_per_second(5u << 20);
  ASSERT_TRUE(Call<ChangeAnswer>(settings).ok());
  cluster.Run(Duration::Seconds(2));
  cluster.AddNode(4);
  cluster.Run(Duration::Seconds(1));
  for (const uint32_t node : {1, 4})
    EXPECT_EQ(cluster.node(node).pace.limit_bytes_per_second(), 5u << 20);
}

TEST_F(MaintenanceTest, TheRebuildDeadlineIsADayUntilItIsSet) {
  const auto listed = [&] {
    return Call<SettingsListAnswer>(SettingsListRequest())->settings().rebuild_deadline_seconds();
  };
  const auto set = [&](uint64_t seconds) {
    SettingsUpdateRequest request;
    request.mutable_settings()->set_rebuild_deadline_seconds(seconds);
    return Call<ChangeAnswer>(request).status();
  };
  EXPECT_NE(set(60).message().find("level 4"), std::string::npos);
  RaiseLevel();
  EXPECT_TRUE(absl::IsInvalidArgument(set(UINT64_MAX)));
  EXPECT_EQ(listed(), 86400u);
  for (const uint64_t seconds : {60, 0}) {
    EXPECT_EQ(set(seconds), absl::OkStatus());
    EXPECT_EQ(listed(), seconds);
  }
}

}  // namespace
}  // namespace storpool::api
