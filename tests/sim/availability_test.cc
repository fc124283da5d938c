// What one fault costs in time: requests wait for seconds at most while a good copy is there, and
// what was away is whole again soon. The seeds say that nothing is lost; here it is about when.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/checkers.h"
#include "lib/sim/cluster.h"
#include "lib/sim/disk_death.h"

namespace storpool::sim {
namespace {

constexpr Duration kWaitMax = Duration::Seconds(8);  // while a good copy can be reached

// Has no room while the test says so.
class FullStore final : public StoreTap {
 public:
  FullStore(std::unique_ptr<chunkstore::ChunkStore> inner, const bool& full)
      : StoreTap(std::move(inner)), full_(full) {}
  bool Reserve(uint64_t bytes) override { return !full_ && StoreTap::Reserve(bytes); }

 private:
  const bool& full_;
};

class AvailabilityTest : public testing::Test {
 protected:
  // Many requests that come seldom: whoever waits stops no other.
  void Begin(uint64_t seed, uint32_t replication = 3) {
    ClusterOptions options{.seed = seed, .seams = {}};
    options.replication = replication;
    Begin(options);
  }
  void Begin(ClusterOptions options) {
    options.load.requests_under_way = 200;
    options.load.pause_max = Duration::Seconds(4);
    options.load.may_lack_room = true;
    options.load.trims = trims_;
    options.seams.wrap_store = [this](std::unique_ptr<chunkstore::ChunkStore> inner) {
      return std::make_unique<FullStore>(std::move(inner), full_);
    };
    cluster_ = std::make_unique<Cluster>(options);
    watch_ = std::make_unique<Watch>(*cluster_);
    cluster_->set_look([this] { watch_->Look(); });
    for (auto& node : cluster_->nodes()) blank_.push_back(node->disks()[0].disk);
    const absl::Status status = cluster_->SetUp();
    ASSERT_TRUE(status.ok()) << status;
    cluster_->load().Run(true);
    Pass(Duration::Seconds(2));
  }
  void Pass(Duration time) {
    cluster_->Await(time, [] { return false; });
  }
  void Kill(SimNode& node) {
    node.Crash(false);
    Pass(Duration::Millis(500));
  }
  void AwaitHealthy(Duration limit) {
    const absl::Status status = cluster_->AwaitHealthy(limit);
    ASSERT_TRUE(status.ok()) << status << "\n" << Log();
  }
  // Nothing was wrong, and all that was written is on every mirror.
  void End() {
    Workload& load = cluster_->load();
    load.Run(false);
    const auto idle = [&load] { return load.idle(); };
    ASSERT_TRUE(cluster_->Await(Duration::Seconds(10), idle)) << load.Describe();
    load.ReadEverything();
    ASSERT_TRUE(cluster_->Await(Duration::Seconds(20), idle)) << load.Describe();
    for (const absl::Status& verdict :
         {cluster_->site().ledger.verdict(), watch_->verdict(), load.verdict()}) {
      EXPECT_TRUE(verdict.ok()) << verdict << "\n" << Log();
    }
    absl::Status settled;
    cluster_->Await(Duration::Seconds(10), [&] {
      settled = CheckSettled(*cluster_);
      return settled.ok();
    });
    EXPECT_TRUE(settled.ok()) << settled;
    cluster_->client().Crash();
    for (auto& node : cluster_->nodes()) node->Crash(false);
    const absl::Status equal = CheckMirrorsEqual(*cluster_);
    EXPECT_TRUE(equal.ok()) << equal;
  }
  // What either sends to the other stands still for so long.
  void Part(const std::string& one, const std::string& other, Duration time) {
    env::MemoryNetwork& network = cluster_->site().network;
    network.Stall(one, other, true);
    network.Stall(other, one, true);
    Pass(time);
    network.Stall(one, other, false);
    network.Stall(other, one, false);
  }
  // Nothing waited, or waits, longer than that.
  void ExpectNoWaitOver(Duration time) {
    EXPECT_LE(cluster_->load().counts().longest, time) << Log();
    EXPECT_LE(cluster_->load().Waits(Instant()), time) << cluster_->load().Describe() << Log();
  }
  std::string Log() const {
    std::string text;
    for (const std::string& line : cluster_->site().log.last()) absl::StrAppend(&text, line, "\n");
    return text;
  }

  bool trims_ = true;
  bool full_ = false;
  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<Watch> watch_;
  std::vector<env::MemoryDisk> blank_;
};

class FewHostsTest : public AvailabilityTest, public testing::WithParamInterface<int> {};
INSTANTIATE_TEST_SUITE_P(Hosts, FewHostsTest, testing::Values(1, 2));

TEST_P(FewHostsTest, CopiesOnOneNodeSurviveAPowerCutAndADeadDisk) {
  Begin({.seed = 31,
         .nodes = GetParam(),
         .disks_per_node = 4 - GetParam(),
         .level = model::kRecoveryLevel,
         .node_reactors = 2,
         .seams = {}});
  SimNode& node = *cluster_->nodes()[0];
  const env::MemoryDisk spare = SpareDrive(*cluster_, node.disks()[1], StoreId(77));
  for (const bool disk_dies : {false, true}) {
    node.Crash(/*power_lost=*/true);
    Pass(Duration::Seconds(5));
    if (disk_dies) {
      node.disks()[1].disk = spare;
      watch_->Replaced(node.disks()[1].id);
    }
    node.Start();
    Pass(Duration::Seconds(2));
    AwaitHealthy(Duration::Seconds(60));
  }
  End();
}

// Answers of tails are lost with it, while the heads take and answer new requests all the time.
TEST_F(AvailabilityTest, ALostConnectionWithATailHoldsNoRequestUp) {
  Begin(11);
  const std::string client = cluster_->client().host();
  env::MemoryNetwork& network = cluster_->site().network;
  for (auto& node : cluster_->nodes()) {
    network.Stall(client, node->host(), true);
    network.Stall(node->host(), client, true);
    Pass(Duration::Millis(2500));
    network.DropConnections(client, node->host());
    network.Stall(client, node->host(), false);
    network.Stall(node->host(), client, false);
    Pass(Duration::Seconds(8));
  }
  EXPECT_LE(cluster_->load().counts().longest, Duration::Millis(5000));
  End();
}

// The former disk has been opened more often than the new one.
TEST_F(AvailabilityTest, AReplacedDiskIsWholeAgainWithinSeconds) {
  Begin(12);
  SimNode& node = *cluster_->nodes()[2];
  for (int i = 0; i < 2; ++i) {
    Kill(node);
    node.Start();
    AwaitHealthy(Duration::Seconds(30));
  }
  Kill(node);
  node.disks()[0].disk = blank_[2];
  watch_->Replaced(node.disks()[0].id);
  node.Format();
  node.Start();
  AwaitHealthy(Duration::Seconds(20));
  End();
}

TEST_F(AvailabilityTest, ADiskThatIsPutBackToAnOlderCopyIsWholeAgainWithinSeconds) {
  Begin(13);
  SimNode& node = *cluster_->nodes()[0];
  Kill(node);
  const env::MemoryDisk older = node.disks()[0].disk;
  node.Start();
  AwaitHealthy(Duration::Seconds(30));
  Pass(Duration::Seconds(5));
  Kill(node);
  node.Start();
  AwaitHealthy(Duration::Seconds(30));
  Pass(Duration::Seconds(5));
  Kill(node);
  node.disks()[0].disk = older;
  watch_->Replaced(node.disks()[0].id);
  node.Start();
  AwaitHealthy(Duration::Seconds(20));
  End();
}

// It takes requests and answers none; its node is well.
TEST_F(AvailabilityTest, ASilentDriveHoldsNoRequestUpForLongAndReturns) {
  Begin(14, 2);
  SimNode& node = *cluster_->nodes()[1];
  DiskState& disk = cluster_->site().disks[node.disks()[0].id];
  disk.silent = true;
  Pass(Duration::Seconds(20));
  EXPECT_LE(cluster_->load().counts().longest, Duration::Seconds(8));
  EXPECT_LE(cluster_->load().Waits(Instant()), Duration::Seconds(8));
  EXPECT_TRUE(node.has_failed_disk());
  disk.silent = false;
  Pass(Duration::Seconds(7));
  EXPECT_FALSE(node.has_failed_disk());
  AwaitHealthy(Duration::Seconds(20));
  End();
}

// One that is slow holds up every write; where all are, the machine is busy.
TEST_F(AvailabilityTest, ASlowDriveLeavesItsChainsAndReturns) {
  Begin(16);
  std::map<DiskId, DiskState>& disks = cluster_->site().disks;
  SimNode& node = *cluster_->nodes()[1];
  const auto anybody_is_out = [this] {
    return std::ranges::any_of(cluster_->nodes(), [](auto& n) { return n->has_failed_disk(); });
  };
  const auto set_slowness = [&](int slowness) {
    for (auto& n : cluster_->nodes()) disks[n->disks()[0].id].slowness = slowness;
  };
  set_slowness(100);
  Pass(Duration::Seconds(25));
  EXPECT_FALSE(anybody_is_out());
  set_slowness(1);
  Pass(Duration::Seconds(5));
  disks[node.disks()[0].id].slowness = 200;
  Pass(Duration::Seconds(20));
  EXPECT_TRUE(node.has_failed_disk());
  disks[node.disks()[0].id].slowness = 1;
  Pass(Duration::Seconds(15));
  EXPECT_FALSE(anybody_is_out());
  AwaitHealthy(Duration::Seconds(20));
  End();
}

// Metadata hears both, and there is a third copy.
TEST_F(AvailabilityTest, TwoNodesThatDoNotHearEachOtherHoldNoRequestUp) {
  Begin(15);
  Part(cluster_->nodes()[0]->host(), cluster_->nodes()[1]->host(), Duration::Seconds(60));
  ExpectNoWaitOver(kWaitMax);
  AwaitHealthy(Duration::Seconds(80));
  End();
}

TEST_F(AvailabilityTest, ANodeThatOneOtherDoesNotHearHoldsNoRequestUp) {
  Begin(16);
  const std::string from = cluster_->nodes()[2]->host(), to = cluster_->nodes()[0]->host();
  cluster_->site().network.Stall(from, to, true);
  Pass(Duration::Seconds(30));
  cluster_->site().network.Stall(from, to, false);
  ExpectNoWaitOver(kWaitMax);
  AwaitHealthy(Duration::Seconds(80));
  End();
}

TEST_F(AvailabilityTest, ALinkThatComesAndGoesHoldsNoRequestUp) {
  Begin(17);
  for (int64_t off_ms : {2400, 500, 2500, 2400, 1200, 2500, 2500}) {
    Part(cluster_->nodes()[0]->host(), cluster_->nodes()[1]->host(), Duration::Millis(off_ms));
    Pass(Duration::Millis(300));
  }
  ExpectNoWaitOver(kWaitMax);
  AwaitHealthy(Duration::Seconds(80));
  End();
}

// With three copies the node goes on in the middle of its chains, with two it leaves them.
TEST_F(AvailabilityTest, AClientThatDoesNotHearANodeWaitsForNoRequest) {
  for (uint32_t replication : {3, 2}) {
    Begin(18, replication);
    Part(cluster_->client().host(), cluster_->nodes()[1]->host(), Duration::Seconds(40));
    ExpectNoWaitOver(kWaitMax);
    AwaitHealthy(Duration::Seconds(80));
    End();
  }
}

// Each time it is heard again before it would be ejected.
TEST_F(AvailabilityTest, ANodeThatStallsAgainAndAgainHoldsNoRequestUpForLong) {
  Begin(19);
  Site& site = cluster_->site();
  const std::string node = cluster_->nodes()[1]->host();
  const auto stall = [&](bool stalls) {
    site.control.CutOff(node, stalls);
    for (const std::string& other : cluster_->hosts()) {
      if (other == node) continue;
      site.network.Stall(node, other, stalls);
      site.network.Stall(other, node, stalls);
    }
  };
  for (int i = 0; i < 6; ++i) {
    stall(true);
    Pass(Duration::Millis(2900));
    stall(false);
    Pass(Duration::Millis(500));
  }
  ExpectNoWaitOver(kWaitMax);
  AwaitHealthy(Duration::Seconds(80));
  End();
}

// What takes the place of data goes on, also in a new epoch, whose heads have no credit at all.
TEST_F(AvailabilityTest, FullDisksTakeWhatNeedsNoNewRoomAndHoldNothingUp) {
  trims_ = false;  // they would leave ever less that is there
  Begin(15);
  Pass(Duration::Seconds(10));
  const WorkloadCounts& counts = cluster_->load().counts();
  EXPECT_EQ(counts.failed, 0u);
  full_ = true;
  Kill(*cluster_->nodes()[2]);
  Pass(Duration::Seconds(6));
  const uint64_t written = counts.written;
  Pass(Duration::Seconds(10));
  EXPECT_GT(counts.written, written + 50);
  EXPECT_GT(counts.failed, 0u) << "new places need room";
  EXPECT_LE(counts.longest, Duration::Seconds(8));
  full_ = false;
  cluster_->nodes()[2]->Start();
  AwaitHealthy(Duration::Seconds(30));
  Pass(Duration::Seconds(2));
  const uint64_t failed = counts.failed;
  Pass(Duration::Seconds(3));
  EXPECT_EQ(counts.failed, failed);
  End();
}

}  // namespace
}  // namespace storpool::sim
