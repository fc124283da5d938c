// Counts the frames and device reads that requests cost on nodes in virtual machines (design 5.2.3,
// 5.4).
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>

#include "cli/bench/load.h"
#include "lib/base/check.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/cluster.h"
#include "lib/wire/codec.h"

namespace storpool::sim {
namespace {

using enum wire::FrameType;

// Sixteen blocks on each chain.
constexpr bench::Layout kAllChains{4 << 20, 64 << 10, kChunkBytes};

class CountedCluster final : private ClientUser {
 public:
  explicit CountedCluster(uint32_t level)
      : cluster_({.seed = 1,
                  .level = level,
                  .guests = true,
                  .load = {.volume_bytes = uint64_t{64} * kChunkBytes},
                  .seams = Counting()}),
        client_(cluster_.site(), ClientId(2),
                [this](const std::string&) -> ClientUser* { return this; }) {
    SP_CHECK(cluster_.SetUp().ok());
    client_.Start();
    Await([&] { return cluster_.metadata().leader().state().clients().size() == 2; });
    metadata::Command attach = cluster_.AttachCommand();
    attach.mutable_attach()->set_client(2);
    SP_CHECK(cluster_.metadata().Do(attach).ok());
    Await([&] { return volume_ != nullptr; });
  }

  // Counts from zero. Stops a random load after a thousand requests; returns how many were made.
  double Run(const bench::LoadOptions& options) {
    frames.clear();
    device_read_bytes = 0;
    bench::Load load(*volume_, *clock_, *content_, options);
    load.SetMeasuring(true);
    load.Start();
    Await([&] {
      if (!options.sequential && load.latencies().count() >= 1000) load.Stop();
      return load.done();
    });
    EXPECT_TRUE(load.status().ok()) << load.status();
    return static_cast<double>(load.latencies().count());
  }
  double NoticeFramesPerRequest(bool read) {
    const double requests = Run({.read = read, .depth = 128, .layout = kAllChains});
    return (frames[kProgress] + frames[kConfirm] + frames[kConfirmAnswer] + frames[kNoticeBatch]) /
           requests;
  }
  void Fill() {
    Run({.sequential = true, .block_bytes = 64 << 10, .depth = 8, .layout = kAllChains});
  }
  void RestartANode() {
    cluster_.nodes()[1]->Crash(false);
    cluster_.Await(Duration::Seconds(1), [] { return false; });
    cluster_.nodes()[1]->Start();
    EXPECT_TRUE(cluster_.AwaitHealthy(Duration::Seconds(60)).ok());
  }

  std::map<wire::FrameType, int> frames;
  uint64_t device_read_bytes = 0;

 private:
  Seams Counting() {
    Seams seams;
    seams.on_send = [this](const std::string&, wire::Message& m) { ++frames[wire::TypeOf(m)]; };
    seams.on_device = [this](DiskId, env::DeviceIo& io) {
      if (io.op != env::DeviceIo::Op::kRead) return false;
      for (const env::IoSlice& slice : io.slices) device_read_bytes += slice.size_bytes;
      return false;
    };
    return seams;
  }
  void Await(const std::function<bool()>& done) {
    SP_CHECK(cluster_.Await(Duration::Seconds(30), done));
  }
  void OnVolume(client::Volume& volume, env::Reactor& reactor) override {
    volume_ = &volume;
    clock_ = &reactor.clock();
    content_ = std::make_unique<bench::Content>(volume.pool(), kChunkBytes, 1);
  }
  void OnDetach() override {}
  void OnVolumeGone() override { content_.reset(); }

  client::Volume* volume_ = nullptr;
  const env::Clock* clock_ = nullptr;
  std::unique_ptr<bench::Content> content_;
  Cluster cluster_;
  SimClient client_;
};

TEST(TrafficTest, ChainsShareTheirFramesOnlyFromLevelFour) {
  CountedCluster before(model::kRecoveryLevel - 1), after(model::kRecoveryLevel);
  before.Fill();
  after.Fill();
  after.RestartANode();
  for (const bool read : {true, false}) {
    SCOPED_TRACE(read ? "reads" : "writes");
    EXPECT_LT(after.NoticeFramesPerRequest(read), before.NoticeFramesPerRequest(read) / 3);
    EXPECT_EQ(before.frames[kNoticeBatch], 0);
    EXPECT_EQ(after.frames[kProgress] + after.frames[kConfirm] + after.frames[kConfirmAnswer], 0);
  }
}

TEST(TrafficTest, ConfirmedSequentialReadsReadTheDeviceOnce) {
  CountedCluster cluster(model::kRecoveryLevel);
  bench::LoadOptions options{.sequential = true,
                             .block_bytes = 1 << 20,
                             .depth = 8,
                             .layout = {16 << 20, kChunkBytes, kChunkBytes}};
  cluster.Run(options);
  options.read = true;
  cluster.Run(options);
  EXPECT_GT(cluster.frames[kNoticeBatch], 0);
  EXPECT_EQ(cluster.device_read_bytes >> 20, 16u);
}

}  // namespace
}  // namespace storpool::sim
