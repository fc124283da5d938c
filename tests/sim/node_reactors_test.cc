// Nodes with several reactors, under load: one reactor stalls, or their number changes.
#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {
namespace {

class NodeReactorsTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(cluster_.SetUp(), absl::OkStatus());
    cluster_.load().Run(true);
  }
  void TearDown() override {
    EXPECT_EQ(cluster_.load().verdict(), absl::OkStatus());
    EXPECT_EQ(cluster_.site().ledger.verdict(), absl::OkStatus());
  }
  SimNode& node() { return *cluster_.nodes()[1]; }
  const metadata::State& state() { return cluster_.metadata().leader().state(); }
  bool WritesGoOn() {
    const uint64_t goal = cluster_.load().counts().written + 100;
    return cluster_.Await(Duration::Seconds(10),
                          [&] { return cluster_.load().counts().written >= goal; });
  }
  void RestartWith(size_t reactors) {
    do {
      node().Crash(false);
      node().Start();
    } while (node().reactors() != reactors);
    ASSERT_TRUE(WritesGoOn());
  }

  Cluster cluster_{{.seed = 1,
                    .disks_per_node = 2,
                    .level = model::kClusterLevelMax,
                    .node_reactors = 3,
                    .seams = {}}};
};

TEST_F(NodeReactorsTest, AStalledReactorTakesItsNodeOutUntilItResumes) {
  RestartWith(2);
  for (const size_t reactor : {0, 1}) {
    ASSERT_EQ(AwaitHealthyStatus(cluster_), absl::OkStatus());
    node().Stall(reactor, Duration::Seconds(3600));
    EXPECT_TRUE(cluster_.Await(Duration::Seconds(5), [&] { return !state().FindNode(2)->up(); }));
    EXPECT_TRUE(WritesGoOn());
    node().EndStalls();
  }
  EXPECT_EQ(AwaitHealthyStatus(cluster_), absl::OkStatus());
}

TEST_F(NodeReactorsTest, ReportsStopWhileAReactorHangsAndResumeAfterwards) {
  RestartWith(2);
  cluster_.load().Run(false);
  for (const size_t reactor : {0, 1}) {
    ASSERT_EQ(AwaitHealthyStatus(cluster_), absl::OkStatus());
    cluster_.metadata().StandStill(true);  // so that it does not close the link
    node().Stall(reactor, Duration::Seconds(3600));
    cluster_.world().RunFor(Duration::Seconds(70));
    const std::string line = absl::StrCat("reactor ", 1 - reactor, " stops reporting");
    EXPECT_TRUE(std::ranges::any_of(cluster_.site().log.last(), [&](const std::string& logged) {
      return logged.find(line) != std::string::npos;
    }));
    cluster_.Heal();
    cluster_.world().RunFor(Duration::Seconds(10));
  }
  EXPECT_EQ(AwaitHealthyStatus(cluster_), absl::OkStatus());
}

TEST_F(NodeReactorsTest, NobodyMissesTheReactorOfADiskThatIsGone) {
  RestartWith(2);
  ASSERT_EQ(AwaitHealthyStatus(cluster_), absl::OkStatus());
  const std::set<uint32_t> used = {state().FindDisk(201)->disk().reactor(),
                                   state().FindDisk(202)->disk().reactor()};
  ASSERT_EQ(used, (std::set<uint32_t>{0, 1}));
  cluster_.site().seams.node_options = [](node::NodeOptions& options) { options.disks.clear(); };
  RestartWith(1);
  cluster_.load().Run(false);
  cluster_.world().RunFor(Duration::Seconds(2));
  cluster_.site().seams.to_metadata = [](const std::string& host, const ToMetadata& message) {
    EXPECT_FALSE(message.has_suspect()) << host << ": " << message.ShortDebugString();
  };
  cluster_.world().RunFor(Duration::Seconds(10));
}

}  // namespace
}  // namespace storpool::sim
