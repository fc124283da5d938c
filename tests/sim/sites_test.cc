// Design 6.19: each fault of a site or of a link between two, with the leader in each site.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <tuple>
#include <variant>

#include "absl/strings/str_cat.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/cluster.h"
#include "lib/sim/site_faults.h"

namespace storpool::sim {
namespace {

ClusterOptions OptionsWithSites(Layout layout) {
  ClusterOptions options;
  options.seed = 7;
  options.level = model::kClusterLevelMax;
  options.metadata_daemons = kPlaceCount;
  options.layout = layout;
  options.nodes = layout == Layout::kTwoHosts ? 2 : 4;
  options.replication = layout == Layout::kTwoHosts ? 2 : 3;
  options.load.pause_factor = 10;
  return options;
}

bool HasFinding(Cluster& cluster, const std::string& kind) {
  return std::ranges::count(StatusOf(cluster).findings(), kind, &Finding::kind) > 0;
}

class SiteFaultsTest : public testing::TestWithParam<std::tuple<Layout, SiteFault::Kind>> {};

TEST_P(SiteFaultsTest, OneSideServesAndAllHeals) {
  const auto [layout, kind] = GetParam();
  Cluster cluster(OptionsWithSites(layout));
  ASSERT_EQ(cluster.SetUp(), absl::OkStatus());
  cluster.load().Run(true);
  for (int leader = 0; leader < 2; ++leader) {
    for (int place = 0; place < kPlaceCount; ++place) {
      SCOPED_TRACE(absl::StrCat("leader in ", leader, ", fault of ", place));
      ASSERT_EQ(MoveLeaderTo(cluster, leader), absl::OkStatus());
      const SiteFault fault{kind, place, (place + 1) % kPlaceCount,
                            /*is_one_way=*/leader == 1 && kind != SiteFault::Kind::kPowerLoss};
      ASSERT_EQ(RunSiteIncident(cluster, fault), absl::OkStatus());
      ASSERT_EQ(AwaitHealthyStatus(cluster), absl::OkStatus());
    }
  }
  EXPECT_EQ(cluster.load().verdict(), absl::OkStatus());
  EXPECT_EQ(cluster.site().ledger.verdict(), absl::OkStatus());
}

INSTANTIATE_TEST_SUITE_P(
    All, SiteFaultsTest,
    testing::Combine(testing::Values(Layout::kTwoHosts, Layout::kTwoSites, Layout::kThreeSites),
                     testing::Values(SiteFault::Kind::kPowerLoss, SiteFault::Kind::kLinkCut,
                                     SiteFault::Kind::kDataCut)));

class TwoSitesTest : public testing::Test {
 protected:
  void Start(const ClusterOptions& options = OptionsWithSites(Layout::kTwoSites)) {
    cluster_ = std::make_unique<Cluster>(options);
    ASSERT_EQ(cluster_->SetUp(), absl::OkStatus());
    ASSERT_EQ(MoveLeaderTo(*cluster_, 0), absl::OkStatus());
    cluster_->load().Run(true);
    Pass(1);
  }
  void Pass(int seconds) {
    cluster_->Await(Duration::Seconds(seconds), [] { return false; });
  }
  std::unique_ptr<Cluster> cluster_;
};

TEST_F(TwoSitesTest, TheSiteWithTheCurrentCopiesTakesTheLeadBack) {
  Start();
  SetSiteFault(*cluster_, {.kind = SiteFault::Kind::kLinkCut}, true);
  Pass(10);
  EXPECT_TRUE(HasFinding(*cluster_, "site-down"));
  cluster_->metadata().CrashOne("metadata1");
  Pass(10);
  ASSERT_EQ(cluster_->metadata().leader_host(), "metadata2");
  cluster_->metadata().Start();
  Pass(10);
  EXPECT_EQ(cluster_->metadata().leader_host(), "metadata1");
  EXPECT_LT(cluster_->load().OldestRequestAge(), Duration::Seconds(1));
}

TEST_F(TwoSitesTest, TheSiteWithTheVolumesStaysAfterADataCut) {
  Start();
  ASSERT_EQ(MoveLeaderTo(*cluster_, 1), absl::OkStatus());
  SetSiteFault(*cluster_, {.kind = SiteFault::Kind::kDataCut}, true);
  Pass(20);
  const StatusAnswer status = StatusOf(*cluster_);
  const auto cut = std::ranges::find(status.findings(), "site-cut-off", &Finding::kind);
  ASSERT_NE(cut, status.findings().end()) << status.summary();
  EXPECT_EQ(cut->subject(), "site s1");
  EXPECT_EQ(status.capacity().sites(1).status(), SiteInfo::CUT_OFF);
  EXPECT_LT(cluster_->load().counts().longest, Duration::Seconds(8));
}

TEST_F(TwoSitesTest, TheHostThatItsOwnClientCannotReachLeaves) {
  Start(OptionsWithSites(Layout::kTwoHosts));
  for (const char* other : {"node2", "client1"}) {
    cluster_->FailLink("node1", other, env::LinkFault::kNoRoute);
  }
  Pass(15);
  EXPECT_LT(cluster_->load().OldestRequestAge(), Duration::Seconds(1));
  EXPECT_LT(cluster_->load().counts().longest, Duration::Seconds(8));
}

TEST_F(TwoSitesTest, OneNodeWithoutItsUplinkLeavesAlone) {
  Start();
  for (const char* other : {"node2", "node4"}) {
    cluster_->FailLink("node3", other, env::LinkFault::kNoRoute);
  }
  Pass(15);
  EXPECT_FALSE(HasFinding(*cluster_, "site-cut-off"));
  for (const auto& [id, chain] : cluster_->metadata().leader().state().chains()) {
    EXPECT_GE(std::ranges::count(chain.config().named().members(), CHAIN_ROLE_SERVING,
                                 &ChainMember::role),
              2);
  }
  EXPECT_LT(cluster_->load().counts().longest, Duration::Seconds(8));
}

TEST_F(TwoSitesTest, ALostSiteIsMadeUpForWithASecondCopy) {
  Start();
  SettingsUpdateRequest settings;
  settings.mutable_settings()->set_rebuild_delay_seconds(10);
  ASSERT_EQ(RunCommand(*cluster_, settings), absl::OkStatus());
  const SiteFault fault{.kind = SiteFault::Kind::kPowerLoss, .place = 1};
  SetSiteFault(*cluster_, fault, true);
  Pass(8);
  EXPECT_FALSE(cluster_->CheckServing(2).ok());
  EXPECT_TRUE(
      cluster_->Await(Duration::Seconds(120), [&] { return cluster_->CheckServing(2).ok(); }));
  SetSiteFault(*cluster_, fault, false);
  EXPECT_EQ(AwaitHealthyStatus(*cluster_), absl::OkStatus());
  EXPECT_EQ(cluster_->load().verdict(), absl::OkStatus());
}

TEST_F(TwoSitesTest, NoPayloadOfADirectReadCrossesSites) {
  ClusterOptions options = OptionsWithSites(Layout::kTwoSites);
  options.direct_reads = options.load.direct_reads = true;
  options.load.pause_factor = 1;
  uint64_t bytes[2] = {};
  options.seams.on_send = [&bytes](const std::string& host, wire::Message& message) {
    if (const auto* answer = std::get_if<wire::ReadAnswer>(&message)) {
      bytes[PlaceOf(Layout::kTwoSites, host)] += answer->payload.size();
    }
  };
  Start(options);
  Pass(3);
  cluster_->load().Run(false);
  ASSERT_TRUE(cluster_->Await(Duration::Seconds(5), [&] { return cluster_->load().idle(); }));
  // A mirror that has refused a read under the load is avoided until it has answered another.
  cluster_->load().ReadEverything();
  ASSERT_TRUE(cluster_->Await(Duration::Seconds(30), [&] { return cluster_->load().idle(); }));
  // A snapshot makes every chain need a new seed.
  ASSERT_EQ(CreateSnapshot(*cluster_, "v", "s"), absl::OkStatus());
  Pass(3);
  bytes[0] = bytes[1] = 0;
  cluster_->load().ReadEverything();
  ASSERT_TRUE(cluster_->Await(Duration::Seconds(30), [&] { return cluster_->load().idle(); }));
  EXPECT_GT(bytes[0], 0u);
  EXPECT_EQ(bytes[1], 0u);
  EXPECT_EQ(cluster_->load().verdict(), absl::OkStatus());
}

}  // namespace
}  // namespace storpool::sim
