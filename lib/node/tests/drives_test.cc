#include <algorithm>
#include <utility>

#include "gtest/gtest.h"
#include "lib/base/limits.h"
#include "lib/node/testing/node_fixture.h"

namespace storpool::node {
namespace {

// How long a node takes to start and to stop, when each request to a disk takes 20 ms.
std::pair<Duration, Duration> TimesWithSlowDisks(bool has_two) {
  TestCluster cluster;
  TestNode& node = cluster.AddNode(1);
  EXPECT_TRUE(node.Stop().ok());
  const auto slow = [](const env::DeviceIo&) { return Duration::Millis(20); };
  node.disk.set_latency(slow);
  if (has_two) {
    EXPECT_TRUE(node.AddSecondDisk().ok());
    node.second->set_latency(slow);
  }
  cluster.received.clear();
  const Instant begun = cluster.clock.Now();
  EXPECT_TRUE(node.Start().ok());
  EXPECT_TRUE(cluster.RunUntil(Duration::Seconds(10), [&] {
    return std::ranges::any_of(cluster.received, [&](const ToMetadata& message) {
      return message.register_().node().disks_size() == (has_two ? 2 : 1);
    });
  }));
  const Instant started = cluster.clock.Now();
  EXPECT_TRUE(node.Stop().ok());
  return {started - begun, cluster.clock.Now() - started};
}

TEST(DrivesTest, AreOpenedAndClosedSideBySide) {
  const auto [start_of_one, stop_of_one] = TimesWithSlowDisks(false);
  const auto [start_of_two, stop_of_two] = TimesWithSlowDisks(true);
  EXPECT_GT(start_of_one, Duration::Millis(500));
  EXPECT_LE(start_of_two, start_of_one + Duration::Millis(20));
  EXPECT_LE(stop_of_two, stop_of_one + Duration::Millis(20));
}

// Node 1, stopped. The store of its first disk stands at 40 % until the test lets it go on.
class LongOpeningTest : public testing::Test {
 protected:
  LongOpeningTest() {
    EXPECT_TRUE(node.Stop().ok());
    cluster.received.clear();
    node.change_options = [this](NodeOptions& options) {
      options.open_store = [this, opened = 0](const auto& store, const auto& uuid,
                                              auto done) mutable {
        if (opened++ > 0) return chunkstore::ChunkStore::Open(store, uuid, std::move(done));
        *store.opened_percent = 40;
        go_on = [store, uuid, done = std::move(done)](const absl::Status& status) mutable {
          if (!status.ok()) return done(status);
          chunkstore::ChunkStore::Open(store, uuid, std::move(done));
        };
      };
    };
  }
  void GoOn(const absl::Status& status = absl::OkStatus()) {
    go_on(status);
    cluster.RunFor(Duration::Seconds(2));
  }
  // Of this kind; an empty one if there was none.
  ToMetadata Last(ToMetadata::MessageCase kind) const {
    const auto it = std::ranges::find(cluster.received.rbegin(), cluster.received.rend(), kind,
                                      &ToMetadata::message_case);
    return it == cluster.received.rend() ? ToMetadata() : *it;
  }
  int RegisteredDisks() const {
    return Last(ToMetadata::kRegister).register_().node().disks_size();
  }

  TestCluster cluster;
  TestNode& node = cluster.AddNode(1);
  absl::AnyInvocable<void(const absl::Status&)> go_on;
};

TEST_F(LongOpeningTest, AnotherDiskServesMeanwhileAndMetadataHearsHowFarItIs) {
  ASSERT_TRUE(node.AddSecondDisk().ok());
  const Instant begun = cluster.clock.Now();
  ASSERT_TRUE(node.Start().ok());
  EXPECT_LE(cluster.clock.Now() - begun, Duration::Millis(1100));
  cluster.AddNode(2);
  ASSERT_TRUE(cluster.NameAndOpen({1 + kSecondDisk, 2}));
  TestClient client(cluster, 1);
  client.Connect(1);
  client.Connect(2);
  EXPECT_EQ(client.Write(1, 0, Bytes(1)), wire::Result::kOk);
  GoOn();
  EXPECT_EQ(RegisteredDisks(), 2);
  EXPECT_EQ(client.Write(1, 1, Bytes(2)), wire::Result::kOk);
  EXPECT_TRUE(cluster.NameAndOpen({1 + kSecondDisk, 2}, {1}));
  EXPECT_TRUE(
      cluster.RunUntil(Duration::Seconds(5), [&] { return cluster.promotable.has_value(); }));
}

TEST_F(LongOpeningTest, ANodeWithNoOtherDiskIsHeard) {
  EXPECT_TRUE(absl::IsDeadlineExceeded(node.Start()));
  const Heartbeat beat = Last(ToMetadata::kHeartbeat).heartbeat();
  EXPECT_GT(beat.number(), 20u);
  ASSERT_EQ(beat.opening_size(), 1);
  EXPECT_EQ(beat.opening(0).disk(), 1u);
  EXPECT_EQ(beat.opening(0).percent(), 40u);
  EXPECT_EQ(RegisteredDisks(), 0);
  GoOn();
  EXPECT_EQ(node.started, absl::OkStatus());
  EXPECT_EQ(RegisteredDisks(), 1);
  EXPECT_EQ(Last(ToMetadata::kHeartbeat).heartbeat().opening_size(), 0);
}

TEST_F(LongOpeningTest, IfTheOnlyDiskFailsInTheEndSoDoesTheStart) {
  EXPECT_TRUE(absl::IsDeadlineExceeded(node.Start()));
  GoOn(absl::DataLossError("it is damaged"));
  EXPECT_EQ(node.started, absl::DataLossError("disk disk-1: it is damaged"));
  EXPECT_TRUE(cluster.received.back().has_leaving());
  EXPECT_EQ(node.node->address(), "");
}

TEST_F(LongOpeningTest, ARestoredMetadataWaitsForItAndHearsThatItFailed) {
  ASSERT_TRUE(node.AddSecondDisk().ok());
  cluster.restoring = true;
  ASSERT_TRUE(node.Start().ok());
  cluster.RunFor(Duration::Seconds(10));
  EXPECT_EQ(RegisteredDisks(), 1);
  EXPECT_FALSE(Last(ToMetadata::kLinesHere).has_lines_here());
  GoOn(absl::DataLossError("it is damaged"));
  EXPECT_TRUE(Last(ToMetadata::kLinesHere).has_lines_here());
  EXPECT_EQ(Last(ToMetadata::kAlarm).alarm().text(),
            "node 1 is running without disk disk-1: it is damaged");
}

TEST_F(LongOpeningTest, ItsCopyDoesNotServeInItsPlace) {
  node.second = std::make_unique<env::MemoryDisk>(uint64_t{1} << 30);
  std::swap(node.disk, *node.second);
  ASSERT_TRUE(node.Format().ok());
  EXPECT_TRUE(absl::IsDeadlineExceeded(node.Start()));
  GoOn();
  const absl::Status started = node.started.value_or(absl::OkStatus());
  EXPECT_TRUE(absl::IsInvalidArgument(started)) << started;
  EXPECT_TRUE(cluster.received.empty());
}

TEST_F(LongOpeningTest, ANodeThatIsStoppedLeavesItsChainsBeforeItWaitsForIt) {
  ASSERT_TRUE(node.AddSecondDisk().ok());
  ASSERT_TRUE(node.Start().ok());
  cluster.RunFor(Duration::Seconds(1));
  std::optional<absl::Status> stopped;
  node.node->Stop([&](absl::Status status) { stopped = status; });
  cluster.RunFor(Duration::Seconds(2));
  EXPECT_FALSE(stopped.has_value());
  GoOn();
  EXPECT_EQ(stopped, absl::OkStatus());
  EXPECT_TRUE(cluster.received.back().has_leaving());
}

TEST(DrivesTest, TheStoreGetsItsBudgetAndMetadataHearsOfTheDevice) {
  TestCluster cluster;
  TestNode& node = cluster.AddNode(1);
  ASSERT_TRUE(node.Stop().ok());
  cluster.received.clear();
  uint64_t budget_bytes = 0, grown_bytes = kSegmentBytes - 1;
  node.change_options = [&](NodeOptions& options) {
    options.disk_budget_bytes = 100 << 20;
    options.open_store = [&](const auto& store, const auto& uuid, auto done) {
      budget_bytes = store.budget_bytes;
      chunkstore::ChunkStore::Open(store, uuid, std::move(done));
    };
    options.disks[0].name = "/no/utf8\xff";
    options.disks[0].model = "M";
    options.disks[0].serial = "S";
    options.disks[0].grown_bytes = [&] { return grown_bytes; };
  };
  ASSERT_TRUE(node.Start().ok());
  EXPECT_EQ(budget_bytes, 100u << 20);
  const auto said_grown = [&] {
    cluster.RunFor(Duration::Seconds(1));
    uint64_t said = 0;
    for (const ToMetadata& message : cluster.received) {
      if (message.has_heartbeat()) said = message.heartbeat().disks(0).grown_bytes();
    }
    return said;
  };
  EXPECT_EQ(said_grown(), 0u);
  ++grown_bytes;
  EXPECT_EQ(said_grown(), kSegmentBytes);
  const DiskDevice device = cluster.received.front().register_().node().disks(0).device();
  EXPECT_EQ(device.path() + device.model() + device.serial(), "/no/utf8\\xffMS");
}

TEST(DrivesTest, ADiskOnAFullFileSystemReturnsWhenThereIsSpace) {
  TestCluster cluster;
  TestNode& node = cluster.AddNode(1);
  ASSERT_TRUE(node.Stop().ok());
  BackingSpace space;
  space.set_unallocated_bytes(500 << 20);
  node.change_options = [&](NodeOptions& options) {
    options.disks[0].backing_space = [&] { return space; };
  };
  ASSERT_TRUE(node.Start().ok());
  cluster.RunFor(Duration::Seconds(1));
  ASSERT_TRUE(cluster.NameAndOpen({1}));
  TestClient client(cluster, 1);
  client.Connect(1);
  ASSERT_EQ(client.Write(1, 0, Bytes(1)), wire::Result::kOk);
  node.disk.FailOperations(node.disk.operations() + 1, 1, absl::ResourceExhaustedError("ENOSPC"));
  client.StartWrite(1, 1, Bytes(2));
  cluster.RunFor(Duration::Seconds(60));
  EXPECT_TRUE(node.log.Has("under it is full"));
  EXPECT_FALSE(node.log.Has("it returns"));
  space.set_free_bytes(100 << 20);
  cluster.RunFor(Duration::Seconds(7));
  ASSERT_TRUE(cluster.NameAndOpen({1}));
  EXPECT_EQ(client.Write(1, 2, Bytes(3)), wire::Result::kOk);
}

}  // namespace
}  // namespace storpool::node
