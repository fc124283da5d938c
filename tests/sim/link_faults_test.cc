// Links that fail with an error or pass only small packets: I/O continues within 8 s, and status
// names the link throughout. Where I/O cannot continue, status says so.
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {
namespace {

using env::LinkFault;

class LinkScene {
 public:
  explicit LinkScene(uint32_t replication) : cluster(OptionsFor(replication)) {
    EXPECT_EQ(cluster.SetUp(), absl::OkStatus());
    cluster.load().Run(true);
    Pass(3);
  }
  ~LinkScene() {
    if (testing::Test::HasFailure())
      ADD_FAILURE() << absl::StrJoin(cluster.site().log.last(), "\n");
  }

  std::string node(size_t id) { return cluster.nodes()[id - 1]->host(); }
  void Pass(int64_t seconds) {
    cluster.Await(Duration::Seconds(seconds), [] { return false; });
  }
  void Fail(const std::string& from, const std::string& to, LinkFault fault) {
    cluster.site().network.SetFault(from, to, fault);
    if (fault == LinkFault::kRefused) cluster.site().network.DropConnections(from, to);
  }
  StatusAnswer Status() {
    StatusAnswer status;
    cluster.metadata().admin().Call(StatusRequest(), [&](auto answer) { status = *answer; });
    return status;
  }
  // Empty if there is none.
  Finding Find(const std::string& kind) {
    const StatusAnswer status = Status();
    for (const Finding& finding : status.findings()) {
      if (finding.kind() == kind) return finding;
    }
    return {};
  }
  void ExpectLinkAvoided(const std::string& ends) {
    Pass(8);
    for (int second = 0; second < 20; ++second) {
      ASSERT_EQ(Find("link-bad").subject(), ends) << second;
      ASSERT_EQ(Find("chains-syncing").text(), "") << second;
      Pass(1);
    }
    Repair();
    EXPECT_LE(cluster.load().counts().longest.millis(), 8000);
  }
  void Repair() {
    cluster.site().network.ClearFaults();
    for (int second = 0; second < 75 && !Status().findings().empty(); ++second) Pass(1);
    EXPECT_TRUE(Status().findings().empty()) << Status().DebugString();
    EXPECT_EQ(cluster.load().verdict(), absl::OkStatus());
    EXPECT_EQ(cluster.site().ledger.verdict(), absl::OkStatus());
  }

  Cluster cluster;

 private:
  static ClusterOptions OptionsFor(uint32_t replication) {
    ClusterOptions options{.seed = 21, .seams = {}};
    options.replication = replication;
    options.load.requests_under_way = 30;
    options.load.pause_max = Duration::Seconds(2);
    return options;
  }
};

class LinkFaultTest : public testing::TestWithParam<LinkFault> {};

TEST_P(LinkFaultTest, FromAClientToANode) {
  for (const uint32_t replication : {3, 2}) {
    LinkScene scene(replication);
    scene.Fail(scene.cluster.client().host(), scene.node(2), GetParam());
    scene.ExpectLinkAvoided("client 1 and node 2");
  }
}

TEST_P(LinkFaultTest, BetweenTwoNodes) {
  LinkScene scene(3);
  scene.Fail(scene.node(1), scene.node(3), GetParam());
  scene.ExpectLinkAvoided("nodes 1 and 3");
}

TEST_P(LinkFaultTest, AroundANodeThatRestarts) {
  LinkScene scene(3);
  scene.cluster.nodes()[2]->Crash(false);
  for (const std::string& host : scene.cluster.hosts()) scene.Fail(host, scene.node(3), GetParam());
  scene.Pass(2);
  scene.cluster.nodes()[2]->Start();
  scene.ExpectLinkAvoided("nodes 1 and 3");
}

INSTANTIATE_TEST_SUITE_P(, LinkFaultTest,
                         testing::Values(LinkFault::kRefused, LinkFault::kNoRoute,
                                         LinkFault::kReset, LinkFault::kSmallPacketsOnly));

TEST(LinkFaults, ARestartIsNoBadLink) {
  LinkScene scene(3);
  for (const int64_t seconds : {0, 1, 4}) {
    scene.cluster.nodes()[1]->Crash(false);
    scene.Pass(seconds);
    scene.cluster.nodes()[1]->Start();
    scene.Pass(4);
    EXPECT_EQ(scene.Find("link-bad").cause(), "");
  }
}

TEST(LinkFaults, ALateLinkBetweenNodesIsReportedAndNotBlamedOnTheClient) {
  for (const int64_t late_ms : {700, 1000, 1400}) {
    LinkScene scene(2);
    const auto set_lateness = [&](Duration lateness) {
      scene.cluster.SetLateness(scene.node(1), scene.node(2), lateness);
      scene.cluster.SetLateness(scene.node(2), scene.node(1), lateness);
    };
    set_lateness(Duration::Millis(late_ms));
    int reported_seconds = 0;
    for (int second = 0; second < 40; ++second) {
      scene.Pass(1);
      const std::string link = scene.Find("link-bad").subject();
      ASSERT_FALSE(link.starts_with("client")) << late_ms;
      reported_seconds += !link.empty() || !scene.Find("requests-slow").kind().empty() ||
                          !scene.Find("requests-stalled").kind().empty() ||
                          scene.Find("link-stalls").subject() == "nodes 1 and 2";
    }
    EXPECT_GE(reported_seconds, 20) << late_ms;
    set_lateness(Duration());
    scene.Repair();
  }
}

TEST(LinkFaults, NoMirrorLeavesAfterTheLinksOfAClientAreRepaired) {
  LinkScene scene(2);
  for (const size_t id : {2, 1, 3}) {
    scene.Fail(scene.cluster.client().host(), scene.node(id), LinkFault::kRefused);
    if (id != 2) continue;
    scene.Pass(4);  // This link has been bad before, and is remembered for longer.
    scene.Repair();
    scene.Fail(scene.cluster.client().host(), scene.node(id), LinkFault::kRefused);
  }
  scene.Pass(15);
  scene.cluster.site().network.ClearFaults();
  for (int second = 0; second < 20; ++second) {
    ASSERT_EQ(scene.Find("last-copy").text(), "") << second;
    scene.Pass(1);
  }
  scene.Repair();
}

TEST(LinkFaults, AStalledResyncNamesItsLink) {
  LinkScene scene(3);
  scene.cluster.nodes()[2]->Crash(false);
  for (const size_t id : {1, 2}) scene.Fail(scene.node(id), scene.node(3), LinkFault::kRefused);
  scene.Pass(2);
  scene.cluster.nodes()[2]->Start();
  scene.Pass(45);
  EXPECT_PRED2(absl::EndsWith, scene.Find("resync-stalled").cause(), "refused");
}

TEST(LinkFaults, StalledRequestsAreUnhealthyEvenAcrossARestartOfMetadata) {
  LinkScene scene(3);
  Cluster& cluster = scene.cluster;
  for (const size_t id : {1, 2, 3})
    scene.Fail(cluster.client().host(), scene.node(id), LinkFault::kRefused);
  ASSERT_TRUE(cluster.Await(Duration::Seconds(20),
                            [&] { return !scene.Find("requests-stalled").kind().empty(); }));
  EXPECT_NEAR(static_cast<double>(cluster.load().Waits(Instant()).millis()), 10'000, 200);
  EXPECT_PRED2(absl::StartsWith, scene.Find("requests-stalled").cause(),
               "it waits for a connection to disk ");
  EXPECT_PRED2(absl::EndsWith, scene.Find("link-bad").cause(), "refused");
  cluster.metadata().Crash(false);
  cluster.metadata().Start();
  EXPECT_FALSE(cluster.Await(Duration::Seconds(3), [&] {
    return cluster.metadata().ready() && scene.Status().healthy();
  }));
  scene.Repair();
}

}  // namespace
}  // namespace storpool::sim
