// A host is removed under load, while it and the metadata leader lose power.
#include <gtest/gtest.h>

#include "lib/metadata/state/cluster/hosts.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/checkers.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {
namespace {

class HostRemovalTest : public testing::TestWithParam<uint64_t> {};

TEST_P(HostRemovalTest, EndsDespitePowerCutsAndLosesNothing) {
  const Duration limit = Duration::Seconds(120);
  Cluster cluster({.seed = GetParam(),
                   .nodes = 4,
                   .level = model::kHostsLevel,
                   .metadata_daemons = 3,
                   .seams = {}});
  Watch watch(cluster);
  cluster.set_look([&] {
    watch.ForgetMembers();  // a drained disk drops its chains
    watch.Look();
  });
  cluster.site().control.ReportHosts();
  ASSERT_EQ(cluster.SetUp(), absl::OkStatus());
  const auto pass = [&](Duration time) { cluster.Await(time, [] { return false; }); };
  SimMetadata& daemons = cluster.metadata();
  SimNode& leaving = *cluster.nodes().back();
  const auto reaches = [&](Host::State state) {
    return daemons.ready() && metadata::StateOfHost(daemons.leader().state(), "node4") == state;
  };
  Workload& load = cluster.load();
  load.Run(true);
  pass(Duration::Seconds(2));
  HostRemoveRequest request;
  request.set_name("node4");
  for (int i = 0; i < 100 && !reaches(Host::REMOVING); ++i) {
    if (daemons.ready()) daemons.admin().Call(request, [](const absl::StatusOr<ChangeAnswer>&) {});
    pass(Duration::Millis(100));
  }
  daemons.CrashAll(/*power_lost=*/true);
  if (GetParam() % 2 == 0) leaving.Crash(/*power_lost=*/true);
  for (int second = 0; second < 120 && !reaches(Host::REMOVED); ++second) {
    daemons.Start();
    if (daemons.ready()) daemons.admin().ContinueRemovals();
    if (second % 10 == 5) daemons.Crash(/*power_lost=*/true);
    pass(Duration::Seconds(1));
  }
  ASSERT_TRUE(reaches(Host::REMOVED));
  leaving.Crash(/*power_lost=*/true);
  cluster.Heal();
  pass(Duration::Seconds(3));
  ASSERT_EQ(cluster.AwaitHealthy(limit), absl::OkStatus());
  EXPECT_EQ(daemons.leader().state().FindNode(4), nullptr);
  load.Run(false);
  ASSERT_TRUE(cluster.Await(limit, [&] { return load.idle(); }));
  load.ReadEverything();
  ASSERT_TRUE(cluster.Await(limit, [&] { return load.idle(); }));
  EXPECT_EQ(load.counts().failed, 0u);
  for (const absl::Status& verdict :
       {cluster.site().ledger.verdict(), watch.verdict(), load.verdict()}) {
    EXPECT_EQ(verdict, absl::OkStatus());
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, HostRemovalTest, testing::Values(1, 2));

}  // namespace
}  // namespace storpool::sim
