// A client whose volumes "v" and "w" are on different reactors (design 9.12).
#include <gtest/gtest.h>

#include <memory>

#include "lib/model/cluster_level.h"
#include "lib/sim/aging.h"
#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {
namespace {

constexpr Duration kLongEnough = Duration::Seconds(120);

class ClientReactorsTest : public testing::Test {
 protected:
  void Begin(uint32_t level = model::kReactorsLevel) {
    ClusterOptions options;
    options.seed = 1;
    options.snapshots = options.group = true;
    options.level = level;
    options.client_reactors = 3;
    cluster_ = std::make_unique<Cluster>(options);
    ASSERT_EQ(SetUpAged(*cluster_), absl::OkStatus());
    for (Workload* load : cluster_->loads()) load->Run(true);
    ASSERT_TRUE(BothWrite());
    ASSERT_EQ(AreApart(), level >= model::kReactorsLevel);
  }
  void TearDown() override {
    for (Workload* load : cluster_->loads()) EXPECT_EQ(load->verdict(), absl::OkStatus());
    EXPECT_EQ(cluster_->site().ledger.verdict(), absl::OkStatus());
    EXPECT_EQ(cluster_->snapshots()->verdict(), absl::OkStatus());
  }
  SimClient& client() { return cluster_->client(); }
  size_t ReactorOf(const std::string& volume) {
    const auto reactor = client().ReactorOf(volume);
    SP_CHECK(reactor.has_value());
    return reactor.value_or(0);
  }
  bool AreApart() { return ReactorOf("v") != ReactorOf("w"); }
  bool Writes(const Workload& load) {
    const uint64_t goal = load.counts().written + 50;
    return cluster_->Await(kLongEnough, [&] { return load.counts().written >= goal; });
  }
  bool BothWrite() { return Writes(*cluster_->loads()[0]) && Writes(*cluster_->loads()[1]); }
  absl::Status Call(const auto& request) {
    const auto answer = AskApi(cluster_->metadata(), cluster_->events(), request);
    EXPECT_TRUE(cluster_->Await(kLongEnough, [&] { return answer->came; }));
    return answer->status;
  }

  std::unique_ptr<Cluster> cluster_;
};

TEST_F(ClientReactorsTest, GroupSnapshotsShowOneMomentWhileReactorsLag) {
  ASSERT_NO_FATAL_FAILURE(Begin());
  SnapshotLoad& snapshots = *cluster_->snapshots();
  snapshots.Run(true);
  for (uint64_t round = 0; round < 4; ++round) {
    ASSERT_TRUE(cluster_->Await(kLongEnough, [&] { return snapshots.counts().asked > round; }));
    client().Stall(ReactorOf(round % 2 == 0 ? "v" : "w"), Duration::Millis(300));
  }
  snapshots.Run(false);
  ASSERT_TRUE(cluster_->Await(kLongEnough, [&] { return snapshots.idle(); }));
  EXPECT_EQ(snapshots.counts().made, 4u);
  EXPECT_GE(snapshots.counts().checked, 8u);
}

TEST_F(ClientReactorsTest, AReactorThatMissesTheHoldFailsTheSnapshotAndStopsNoOther) {
  ASSERT_NO_FATAL_FAILURE(Begin());
  SnapshotCreateRequest request;
  request.set_group(true);
  for (const char* volume : {"v", "w"}) request.add_volumes()->set_volume(volume);
  client().Stall(ReactorOf("w"), kLongEnough * 3);
  EXPECT_FALSE(Call(request).ok());
  EXPECT_TRUE(Writes(cluster_->load()));
  client().EndStalls();
  ASSERT_TRUE(BothWrite());
  EXPECT_EQ(Call(request), absl::OkStatus());
}

TEST_F(ClientReactorsTest, NodesFenceOneVolumeWhileTheFirstReactorStalls) {
  ASSERT_NO_FATAL_FAILURE(Begin());
  client().Stall(0, kLongEnough * 3);
  metadata::Command command;
  command.mutable_detach()->set_volume("w");
  command.mutable_detach()->set_client(1);
  command.mutable_detach()->set_force(true);
  ASSERT_EQ(cluster_->metadata().Do(command).status(), absl::OkStatus());
  EXPECT_TRUE(cluster_->Await(kLongEnough, [&] { return !client().ReactorOf("w"); }));
  EXPECT_TRUE(Writes(cluster_->load()));
  EXPECT_EQ(cluster_->load().counts().failed, 0u);
}

// A write whose answer went to the wrong reactor, or whose connection was replaced, is sent again.
TEST_F(ClientReactorsTest, NoWriteIsRepeatedAfterRestartsWithOtherCounts) {
  ASSERT_NO_FATAL_FAILURE(Begin());
  for (const size_t reactors : {1, 2}) {
    client().Crash();
    cluster_->site().client_reactors = reactors;
    client().Start();
    ASSERT_TRUE(BothWrite());
    int sent = 0, repeated = 0;
    cluster_->site().seams.on_send = [&](const std::string&, wire::Message& message) {
      if (const auto* write = std::get_if<wire::WriteRequest>(&message)) {
        ++(write->attempt > 1 ? repeated : sent);
      }
    };
    cluster_->Await(Duration::Seconds(3), [] { return false; });
    cluster_->site().seams.on_send = nullptr;
    EXPECT_GT(sent, 100);
    EXPECT_EQ(repeated, 0);
  }
}

TEST_F(ClientReactorsTest, VolumesSpreadOnlyFromFeatureLevelFour) {
  ASSERT_NO_FATAL_FAILURE(Begin(3));
  metadata::Command raise, create;
  raise.mutable_raise_cluster_level()->set_to(model::kReactorsLevel);
  VolumeCreateRequest& volume = *create.mutable_create_volume()->mutable_create();
  volume.set_name("late");
  volume.set_template_name("t");
  volume.set_size_bytes(kChunkBytes);
  for (const metadata::Command& command : {raise, create, cluster_->AttachCommand("late")}) {
    ASSERT_EQ(cluster_->metadata().Do(command).status(), absl::OkStatus());
  }
  ASSERT_TRUE(BothWrite());
  EXPECT_NE(ReactorOf("late"), 0u);
  EXPECT_FALSE(AreApart());
  client().Crash();
  client().Start();
  ASSERT_TRUE(BothWrite());
  EXPECT_TRUE(AreApart());
}

}  // namespace
}  // namespace storpool::sim
