// Resyncs and rebuilds in a whole cluster: snapshots after them, full disks, rates and stalls.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <optional>
#include <string>
#include <variant>

#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

using block::BlockOp;

constexpr uint64_t kMib = uint64_t{1} << 20;

// The write is slow to reach its head, which has heard of the new layer by then.
absl::Status SnapshotDuringAWrite(RecoveryScene& scene, uint64_t chunk) {
  Cluster& cluster = scene.cluster();
  for (const auto& node : cluster.nodes()) {
    cluster.SetSlowness(cluster.more_clients().front().host(), node->host(), 200);
  }
  SnapshotCreateRequest request;
  request.add_volumes()->set_volume("a");
  std::optional<absl::Status> result;
  cluster.metadata().admin().Call(request, [&](auto answer) { result = answer.status(); });
  EXPECT_EQ(scene.Do(BlockOp::kWrite, chunk * kChunkBytes + kMib, kMib / 4, 7), absl::OkStatus());
  scene.Await([&] { return result.has_value(); });
  cluster.Heal();
  return result.value_or(absl::DeadlineExceededError("no answer"));
}

// It waits longer after each restart before it may serve again.
TEST(ResyncTest, AMirrorThatHasCaughtUpReservesNoMoreThanAServingOne) {
  RecoveryScene scene({.disk_bytes = 256 * kMib});
  for (int restart = 0; restart < 6; ++restart) {
    scene.node(1).Crash(/*power_lost=*/true);
    scene.Run(3);
    scene.node(1).Start();
    for (int second = 0; second < 10; ++second) {
      scene.Run(1);
      ASSERT_EQ(scene.FindingOf("disk-full"), std::nullopt) << restart;
    }
  }
  EXPECT_NE(scene.FindingOf("chains-syncing"), std::nullopt);
}

TEST(ResyncTest, ASnapshotSucceedsDuringTheFirstWriteAfterARestartOrResync) {
  RecoveryScene scene({});
  for (const int id : {1, 2, 3}) {
    scene.Stop({id});
    scene.Start({id});
  }
  for (const uint64_t chunk : {0, 1, 2}) {
    EXPECT_EQ(SnapshotDuringAWrite(scene, chunk), absl::OkStatus());
  }
  ASSERT_TRUE(scene.Heals());  // restarts all nodes at once
  for (const uint64_t chunk : {3, 4, 5}) {
    EXPECT_EQ(SnapshotDuringAWrite(scene, chunk), absl::OkStatus());
  }
}

TEST(ResyncTest, FullDisksKeepAllCopiesAcrossRestartsAndPowerCuts) {
  RecoveryScene scene({.disk_bytes = 128 * kMib});
  const auto write = [&](uint64_t piece, uint64_t size_bytes, int fill) {
    return scene.Do(BlockOp::kWrite, piece % 6 * kChunkBytes + piece / 6 * kMib, size_bytes, fill);
  };
  uint64_t pieces = 0;
  absl::Status status;
  while ((status = write(pieces, kMib, 1)).ok()) ++pieces;
  ASSERT_TRUE(absl::IsResourceExhausted(status)) << status;
  for (const int id : {1, 2, 3}) {
    scene.Stop({id});
    for (uint64_t i = 0; i < pieces; ++i) ASSERT_EQ(write(i, kMib / 4, id), absl::OkStatus());
    for (int cut = 0; cut < 2; ++cut) {  // while entries are stored on loan
      const uint64_t& sent_bytes = scene.cluster().site().traffic.resync_bytes;
      const uint64_t before = sent_bytes;
      scene.node(id).Start();
      World& world = scene.cluster().world();  // A whole resync may fit between two looks of Await.
      ASSERT_TRUE(world.RunUntil(world.now() + Duration::Seconds(150),
                                 [&] { return sent_bytes > before + kMib; }));
      ASSERT_FALSE(scene.cluster().CheckHealthy().ok());
      scene.Stop({id});
    }
    scene.node(id).Start();
    for (uint64_t i = 0; !scene.cluster().CheckHealthy().ok(); ++i) {
      ASSERT_LT(i, 2000u) << scene.cluster().CheckHealthy();
      ASSERT_EQ(write(i % pieces, kBlockBytes, 9), absl::OkStatus());
    }
  }
  EXPECT_TRUE(scene.Heals());
}

TEST(ResyncTest, AResyncWithoutProgressIsAFindingWhateverTheCause) {
  bool is_stuck = false;
  RecoveryScene::Options options;
  options.seams.on_send = [&](const std::string&, wire::Message& message) {
    auto* end = std::get_if<wire::SyncScanEnd>(&message);
    if (end != nullptr && is_stuck) end->session = {};
  };
  RecoveryScene scene(options);
  scene.Stop({2});
  scene.WriteRound(2);
  is_stuck = true;
  scene.Start({2});
  is_stuck = false;
  EXPECT_FALSE(scene.FindingOf("resync-stalled").has_value());
  scene.Run(25);
  const Finding finding = scene.FindingOf("resync-stalled").value_or(Finding());
  ASSERT_EQ(finding.severity(), Finding::DEGRADED);
  EXPECT_EQ(finding.remedies(1).machine(), "node 2");
  MaintenanceStatusRequest check;
  check.set_node(2);
  EXPECT_TRUE(scene.Call(check).value().may_stop());
  scene.Stop({2});
  scene.Start({2});
  EXPECT_FALSE(scene.FindingOf("resync-stalled").has_value());
  EXPECT_EQ(scene.cluster().CheckHealthy(), absl::OkStatus());
}

TEST(ResyncTest, FindingsSayWhenADiskThatKeepsGoingOutServesAgain) {
  RecoveryScene scene({});
  for (int restart = 0; restart < 8; ++restart) {
    scene.Stop({2});
    scene.Start({2});
  }
  scene.Run(25);
  const std::string why = "disk 201 has gone out repeatedly, so it serves again in ";
  const Finding stalled = scene.FindingOf("resync-stalled").value_or(Finding());
  EXPECT_TRUE(stalled.cause().starts_with(why)) << stalled.cause();
  const Finding syncing = scene.FindingOf("chains-syncing").value_or(Finding());
  EXPECT_NE(syncing.DebugString().find(why), std::string::npos) << syncing.DebugString();
  scene.Run(30);
  EXPECT_EQ(scene.cluster().CheckHealthy(), absl::OkStatus());
}

// One of four disks is lost. Drives serve one request at a time, at 25 MB/s.
class RebuildScene : public RecoveryScene {
 public:
  enum class Load : uint8_t { kNone, kLight, kHeavy };

  RebuildScene() : RecoveryScene({.nodes = 4}) {
    for (uint64_t offset = 0; offset < kChunks * kChunkBytes; offset += kMib) {
      EXPECT_EQ(Do(BlockOp::kWrite, offset, kMib, 1), absl::OkStatus());
    }
    for (const auto& node : cluster().nodes()) {
      node->disks().front().disk.set_latency(
          [this, idle_at = Instant()](const env::DeviceIo& io) mutable {
            idle_at = std::max(idle_at, now()) + Duration::Micros(100);
            for (const env::IoSlice& slice : io.slices) {
              idle_at = idle_at + Duration::Nanos(static_cast<int64_t>(slice.size_bytes) * 40);
            }
            return idle_at - now();
          });
    }
    Stop({4});
  }
  void SetDeadline(uint64_t seconds) {
    SettingsUpdateRequest request;
    request.mutable_settings()->set_rebuild_deadline_seconds(seconds);
    EXPECT_EQ(Call(request).status(), absl::OkStatus());
  }
  int64_t MillisToRebuild(Load load) {
    const Instant began = now() + Duration::Seconds(10);
    while (now() < began) Work(load);
    DiskForgetRequest forget;
    forget.set_disk(node(4).disks().front().id.value());
    EXPECT_EQ(Call(forget).status(), absl::OkStatus());
    while (Call(StatusRequest()).value().chains_degraded() > 0 &&
           now() - began < Duration::Seconds(100)) {
      for (int i = 0; i < 10; ++i) Work(load);
    }
    const int64_t millis = (now() - began).millis();
    std::puts(("rebuilt in " + std::to_string(millis) + " ms").c_str());
    return millis;
  }

 private:
  Instant now() { return cluster().world().now(); }
  // Light: up to 200 small requests per second. Heavy: a large read is nearly always in flight.
  void Work(Load load) {
    if (load == Load::kNone) return cluster().world().RunFor(Duration::Millis(5));
    const uint64_t offset = ++requests_ % kChunks * kChunkBytes;
    const bool writes = load == Load::kLight && requests_ % 10 < 3;
    EXPECT_EQ(Do(writes ? BlockOp::kWrite : BlockOp::kRead, offset,
                 load == Load::kLight ? kBlockBytes : 24 * kBlockBytes),
              absl::OkStatus());
  }

  uint64_t requests_ = 0;
};

TEST(RebuildTest, BesideLightLoadItGetsHalfItsIdleSpeed) {
  const int64_t idle = RebuildScene().MillisToRebuild(RebuildScene::Load::kNone);
  EXPECT_LT(RebuildScene().MillisToRebuild(RebuildScene::Load::kLight), 2 * idle);
  RebuildScene without_deadline;
  without_deadline.SetDeadline(0);
  EXPECT_GT(without_deadline.MillisToRebuild(RebuildScene::Load::kLight), 2 * idle);
}

TEST(RebuildTest, BesideHeavyLoadItYieldsUnlessTheDeadlineIsNear) {
  EXPECT_GT(RebuildScene().MillisToRebuild(RebuildScene::Load::kHeavy), 25'000);
  RebuildScene scene;
  scene.SetDeadline(25);
  EXPECT_LT(scene.MillisToRebuild(RebuildScene::Load::kHeavy), 25'000);
}

}  // namespace
}  // namespace storpool::sim
