// Direct reads (design 5.13): what they cost, where they go, and how long a second writer waits.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>

#include "cli/bench/load.h"
#include "lib/base/check.h"
#include "lib/block/switch_device.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/aging.h"
#include "lib/sim/cluster.h"
#include "lib/wire/codec.h"

namespace storpool::sim {
namespace {

// Sixteen blocks in each.
constexpr bench::Layout kSixteenChunks{1 << 20, 64 << 10, kChunkBytes};

struct DirectUser final : ClientUser {
  void OnVolume(client::Volume& volume, env::Reactor& reactor) override {
    clock = &reactor.clock();
    device = std::make_unique<block::SwitchDevice>(reactor, volume.pool());
    device->SetBacking(&volume);
    device->ReadDirectly();
    content = std::make_unique<bench::Content>(volume.pool(), kChunkBytes, 1);
  }
  void OnDetach() override {}
  void OnVolumeGone() override { content.reset(), device.reset(); }

  const env::Clock* clock = nullptr;
  std::unique_ptr<block::SwitchDevice> device;
  std::unique_ptr<bench::Content> content;
};

// Volume "d" on client 11, which shares a machine with node 1.
class DirectReadsTest : public testing::Test {
 protected:
  void Begin(ClusterOptions options, bool locks = false, const std::string& place_tail = "") {
    options.seed = 1;
    if (options.level == 0) options.level = model::kClusterLevelMax;
    options.direct_reads = true;
    options.more_clients = {[this](const std::string&) { return &first_; },
                            [this](const std::string&) { return &second_; }};
    options.seams.on_send = [this](const std::string& host, wire::Message& message) {
      ++frames_[wire::TypeOf(message)];
      const auto* answer = std::get_if<wire::ReadAnswer>(&message);
      if (answer == nullptr) return;
      ++answers_of_node_[host];
      ++answers_of_disk_[answer->from.value()];
    };
    cluster_ = std::make_unique<Cluster>(std::move(options));
    SP_CHECK((place_tail.empty() ? SetUpAged(*cluster_) : cluster_->SetUp()).ok());
    VolumeCreateRequest create;
    create.set_name("d");
    create.set_template_name("t");
    create.set_size_bytes(16 * uint64_t{kChunkBytes});
    if (!place_tail.empty()) create.set_place_tail(place_tail);
    SP_CHECK(RunCommand(*cluster_, create).ok());
    Attach(11, locks);
    SP_CHECK(cluster_->Await(Duration::Seconds(9), [this] { return first_.device != nullptr; }));
    Pass(Duration::Seconds(1));
    Run({.sequential = true, .block_bytes = 16 << 10, .depth = 4, .layout = kSixteenChunks});
    Read(1, 200);
  }

  void Attach(uint32_t client, bool locks = false) {
    metadata::Command attach;
    attach.mutable_attach()->set_volume("d");
    attach.mutable_attach()->set_client(client);
    attach.mutable_attach()->set_write_lock(locks);
    SP_CHECK(cluster_->metadata().Do(attach).ok());
  }
  void Pass(Duration time) {
    cluster_->Await(time, [] { return false; });
  }
  // Counts from zero. Returns the number of requests.
  int Run(const bench::LoadOptions& options, uint64_t requests = UINT64_MAX) {
    frames_.clear(), answers_of_node_.clear(), answers_of_disk_.clear();
    bench::Load load(*first_.device, *first_.clock, *first_.content, options);
    load.SetMeasuring(true);
    load.Start();
    SP_CHECK(cluster_->Await(Duration::Seconds(60), [&] {
      if (load.latencies().count() >= requests) load.Stop();
      return load.done();
    }));
    EXPECT_EQ(load.status(), absl::OkStatus());
    slowest_us_ = load.latencies().Percentile(1);
    return static_cast<int>(load.latencies().count());
  }
  int Read(uint32_t depth, uint64_t requests) {
    return Run({.read = true, .depth = depth, .layout = kSixteenChunks}, requests);
  }
  bool ReadsDirectly() {
    Read(1, 200);
    return frames_[wire::FrameType::kDirectRead] > 100;
  }
  Duration TimeToAttachSecond() {
    const Instant began = cluster_->world().now();
    Attach(12);
    EXPECT_TRUE(
        cluster_->Await(Duration::Seconds(9), [this] { return second_.device != nullptr; }));
    return cluster_->world().now() - began;
  }

  DirectUser first_, second_;
  std::map<wire::FrameType, int> frames_;
  std::map<std::string, int> answers_of_node_;
  std::map<uint32_t, int> answers_of_disk_;
  double slowest_us_ = 0;
  std::unique_ptr<Cluster> cluster_;
};

TEST_F(DirectReadsTest, AReadIsTwoFramesOnItsHostUntilThatIsBusy) {
  Begin({.guests = true, .seams = {}}, /*locks=*/true);
  int reads = Read(1, 2000);
  EXPECT_GT(answers_of_node_["node1"], reads * 0.99);
  // The simulated network is sometimes late, and then a read is repeated.
  EXPECT_NEAR(frames_[wire::FrameType::kDirectRead], reads, reads * 0.01);
  EXPECT_EQ(frames_[wire::FrameType::kReadAnswer], frames_[wire::FrameType::kDirectRead]);
  EXPECT_EQ(frames_.size(), 2u);

  reads = Read(128, 5000);
  for (const auto& [node, answers] : answers_of_node_) EXPECT_LT(answers, reads / 2) << node;
}

// The local node gets the first eight reads in flight, and a third of the others.
TEST_F(DirectReadsTest, ReadsSpreadEvenlyBeyondTheLeadOfTheLocalNode) {
  Begin({.seams = {}}, /*locks=*/true);
  // A late message holds up the reads behind it, so answers grow more slowly than reads in flight.
  const std::map<uint32_t, double> margins = {{1, 0.01}, {8, 0.01}, {32, 0.11}, {128, 0.03}};
  for (const auto& [depth, margin] : margins) {
    SCOPED_TRACE(absl::StrCat("depth ", depth));
    const double reads = Read(depth, depth <= 8 ? 10'000 : 60'000);
    const double remote = depth <= 8 ? 0 : (depth - 8) / 3.0 / depth;
    EXPECT_NEAR(answers_of_node_["node1"] / reads, 1 - 2 * remote, margin);
    EXPECT_NEAR(answers_of_node_["node2"] / reads, remote, margin);
    EXPECT_NEAR(answers_of_node_["node3"] / reads, remote, margin);
  }
}

TEST_F(DirectReadsTest, AHybridVolumeIsReadFromItsFlashWhileThatServes) {
  Begin({.disks_per_node = 2, .tiers = true, .seams = {}}, /*locks=*/false, "second");
  const int reads = Read(128, 2000);
  EXPECT_GE(frames_[wire::FrameType::kDirectRead], reads);
  for (const auto& [disk, answers] : answers_of_disk_) EXPECT_EQ(disk % 100, 2u);

  cluster_->nodes()[0]->Crash(false);
  Pass(Duration::Seconds(5));
  EXPECT_TRUE(ReadsDirectly());
}

TEST_F(DirectReadsTest, ReadsDoNotWaitForASlowMirrorAndReturnToIt) {
  Begin({.seams = {}});
  for (const char* slow : {"node3", "node2", "node1"}) {
    for (const uint32_t depth : {1u, 32u}) {
      SCOPED_TRACE(absl::StrCat(slow, " at depth ", depth));
      const auto delay = [&](Duration time) {
        for (const std::string& to : cluster_->hosts()) cluster_->SetLateness(slow, to, time);
      };
      delay(Duration::Millis(50));
      Read(depth, uint64_t{1000} * (depth == 1 ? 1 : 5));
      EXPECT_LT(slowest_us_, 25'000);
      delay(Duration());
      Pass(Duration::Seconds(1));
      const int reads = Read(1, 500);
      EXPECT_GT(answers_of_node_["node1"], reads * 0.9);
    }
  }
}

TEST_F(DirectReadsTest, ASecondWriterEndsThemUntilItHasGone) {
  Begin({.metadata_daemons = 3, .seams = {}});
  ASSERT_TRUE(ReadsDirectly());
  EXPECT_LT(TimeToAttachSecond(), Duration::Millis(100));
  EXPECT_FALSE(ReadsDirectly());
  EXPECT_EQ(frames_[wire::FrameType::kDirectRead], 0);
  DetachRequest detach;
  detach.set_volume("d");
  detach.set_client(12);
  ASSERT_EQ(RunCommand(*cluster_, detach), absl::OkStatus());
  Pass(Duration::Seconds(2));
  EXPECT_TRUE(ReadsDirectly());
}

TEST_F(DirectReadsTest, ASecondWriterWaitsOutTheLeaseOfASilentClient) {
  Begin({.seams = {}});
  cluster_->site().control.CutOff("client11", true);
  const Duration waited = TimeToAttachSecond();
  EXPECT_GT(waited, Duration::Millis(kWriterLeaseMs));
  EXPECT_LT(waited, Duration::Millis(kWriterLeaseMs + 500));
  EXPECT_FALSE(ReadsDirectly());
  EXPECT_EQ(frames_[wire::FrameType::kDirectRead], 0);
}

TEST_F(DirectReadsTest, ALeaderThatCannotProveThatItLeadsGivesNoLease) {
  Begin({.metadata_daemons = 3, .seams = {}});
  cluster_->metadata().SetStoreLatency(Duration::Seconds(30));
  Pass(Duration::Millis(kWriterLeaseMs + 100));
  EXPECT_FALSE(ReadsDirectly());
}

TEST_F(DirectReadsTest, ALockNeedsNoMetadata) {
  Begin({.seams = {}}, /*locks=*/true);
  cluster_->metadata().CrashAll(false);
  Pass(Duration::Seconds(5));
  EXPECT_TRUE(ReadsDirectly());
}

TEST_F(DirectReadsTest, AVirtualMachineNeedsTheLock) {
  Begin({.guests = true, .seams = {}});
  EXPECT_FALSE(ReadsDirectly());
  Attach(11, /*locks=*/true);
  Pass(Duration::Seconds(1));
  EXPECT_TRUE(ReadsDirectly());
}

TEST_F(DirectReadsTest, TheyBeginWithTheFeatureLevel) {
  Begin({.level = model::kDirectReadsLevel - 1, .seams = {}}, /*locks=*/true);
  EXPECT_FALSE(ReadsDirectly());
  EXPECT_EQ(frames_[wire::FrameType::kDirectRead], 0);
  ASSERT_EQ(RunCommand(*cluster_, ClusterLevelRaiseRequest()), absl::OkStatus());
  Pass(Duration::Seconds(1));
  EXPECT_TRUE(ReadsDirectly());
}

}  // namespace
}  // namespace storpool::sim
