// The trash in a simulated cluster: through crashes, rebuilds, full disks and metadata rollbacks.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "lib/sim/api_call.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

using testing::ElementsAre;
using testing::EndsWith;
using testing::IsEmpty;

constexpr uint64_t kMiB = 1 << 20;

template <class Request>
Request Named(const std::string& name) {
  Request request;
  request.set_name(name);
  return request;
}

class TrashScene : public RecoveryScene {
 public:
  explicit TrashScene(const Options& options) : RecoveryScene(options) {
    SettingsUpdateRequest request;
    request.mutable_settings()->set_trash_retention_seconds(3600);
    EXPECT_EQ(Call(request).status(), absl::OkStatus());
  }

  void Delete(const std::string& name) {
    Detach(name);
    EXPECT_EQ(Call(Named<VolumeDeleteRequest>(name)).status(), absl::OkStatus());
  }
  void Undelete(const std::string& name) {
    EXPECT_EQ(Call(Named<VolumeUndeleteRequest>(name)).status(), absl::OkStatus());
    Attach(name);
  }
  std::vector<std::string> Trash() {
    const TrashListAnswer answer = Call(TrashListRequest()).value();
    std::vector<std::string> names;
    for (const auto& one : answer.volumes()) names.push_back(one.volume().name());
    return names;
  }
  const metadata::LiveView& live() { return cluster().metadata().leader().live(); }
  const DiskRoom& space() { return *live().room(state().disks().begin()->second.disk().id()); }

  // Fills a new volume with a percentage of the disk's capacity, at 10 MiB/s.
  absl::Status Fill(const std::string& name, uint64_t percent) {
    Run(1);
    auto create = Named<VolumeCreateRequest>(name);
    create.set_template_name("t");
    create.set_size_bytes(space().usable_bytes() * percent / 100 / kMiB * kMiB);
    absl::Status status = Call(create).status();
    Attach(name);
    for (uint64_t at = 0; status.ok() && at < create.size_bytes(); at += kMiB) {
      status = Do(block::BlockOp::kWrite, at, kMiB, 7, name);
      cluster().world().RunFor(Duration::Millis(100));
    }
    return status;
  }
  void RestartEverything() {
    cluster().metadata().CrashAll(/*power_lost=*/true);
    for (const auto& one : cluster().nodes()) one->Crash(/*power_lost=*/true);
    cluster().Heal();
    Run(10);
  }
  void RollBack() {
    Run(20);  // until the metadata copy is on the disks
    cluster().metadata().RollBackAll();
    cluster().Heal();
    Run(20);
    EXPECT_TRUE(state().cluster().has_rollback());
  }
};

TEST(Trash, DataIsRebuiltWhileInTheTrash) {
  TrashScene scene({.nodes = 3, .copies = 2});
  scene.Delete("a");
  scene.Stop({1});
  scene.Forget(scene.state().disks().begin()->second.disk().id());
  ASSERT_EQ(scene.cluster().AwaitHealthy(Duration::Seconds(150)), absl::OkStatus());
  scene.Stop({2});
  scene.Undelete("a");
  EXPECT_TRUE(scene.Holds({1}));
}

TEST(Trash, PowerCutsDuringDeleteAndUndeleteLoseNothing) {
  TrashScene scene({});
  Cluster& cluster = scene.cluster();
  scene.Detach("a");
  int changes = 0;
  for (int step = 0; step < 16; ++step) {
    const bool existed = scene.state().FindVolume("a").ok();
    const auto answer =
        existed ? AskApi(cluster.metadata(), cluster.events(), Named<VolumeDeleteRequest>("a"))
                : AskApi(cluster.metadata(), cluster.events(), Named<VolumeUndeleteRequest>("a"));
    cluster.world().RunFor(Duration::Micros(step * step * step * 10));
    const bool acknowledged = answer->came && answer->status.ok();
    scene.RestartEverything();
    const bool exists = scene.state().FindVolume("a").ok();
    ASSERT_EQ(scene.Trash().size(), exists ? 0u : 1u);
    ASSERT_TRUE(!acknowledged || exists != existed);
    changes += exists != existed;
  }
  EXPECT_GE(changes, 2);
  scene.Trash().empty() ? scene.Attach("a") : scene.Undelete("a");
  EXPECT_TRUE(scene.Holds({1}));
}

TEST(Trash, AMoveContinuesInTheTrash) {
  TrashScene scene({});
  scene.Detach("a");
  auto move = Named<VolumeUpdateRequest>("a");
  move.set_replication(2);
  ASSERT_EQ(scene.Call(move).status(), absl::OkStatus());
  ASSERT_EQ(scene.Call(Named<VolumeDeleteRequest>("a")).status(), absl::OkStatus());
  ASSERT_FALSE(scene.state().fills().empty());
  scene.RestartEverything();
  EXPECT_TRUE(scene.Await([&] { return scene.state().fills().empty(); }));
  scene.Undelete("a");
  EXPECT_TRUE(scene.Holds({1}));
}

// A snapshot keeps the lineage, so the purge removes a layer instead of dropping a line.
TEST(Trash, TheOldestIsPurgedBeforeWritesFail) {
  for (const bool with_snapshot : {false, true}) {
    TrashScene scene({.nodes = 1, .copies = 1, .disk_bytes = 512 * kMiB});
    SnapshotCreateRequest snapshot;
    snapshot.add_volumes()->set_volume("a");
    ASSERT_TRUE(!with_snapshot || scene.Call(snapshot).ok());
    ASSERT_EQ(scene.Fill("newer", 5), absl::OkStatus());
    for (uint64_t at = 0; at < TrashScene::kChunks * kChunkBytes; at += kMiB) {
      ASSERT_EQ(scene.Do(block::BlockOp::kWrite, at, kMiB, 2), absl::OkStatus());
    }
    scene.Run(2);
    const uint64_t stored = scene.space().stored_bytes();
    scene.Delete("a");
    scene.Delete("newer");
    scene.RestartEverything();
    EXPECT_EQ(scene.space().stored_bytes(), stored);
    EXPECT_THAT(scene.Trash(), ElementsAre("a", "newer"));

    EXPECT_EQ(scene.Fill("live", 105 - stored * 100 / scene.space().usable_bytes()),
              absl::OkStatus());
    scene.Run(10);
    EXPECT_THAT(scene.Trash(), ElementsAre("newer"));
    EXPECT_THAT(scene.live().alarms(),
                testing::Contains(testing::Property(&RaisedAlarm::text, EndsWith("early: a"))));
  }
}

TEST(Trash, AForgottenUndeleteSurvivesAFullDisk) {
  TrashScene scene({.nodes = 1, .copies = 1, .disk_bytes = 512 * kMiB});
  scene.Delete("a");
  scene.cluster().metadata().TakeImage();
  scene.Undelete("a");
  scene.WriteRound(2);
  scene.Detach("a");
  ASSERT_EQ(scene.Fill("late", 5), absl::OkStatus());
  scene.Delete("late");
  scene.RollBack();
  ASSERT_TRUE(scene.Call(RollbackConfirmRequest()).ok());

  EXPECT_TRUE(absl::IsResourceExhausted(scene.Fill("live", 100)));
  scene.Run(10);
  EXPECT_THAT(scene.Trash(), ElementsAre("a", "late"));
  EXPECT_TRUE(scene.FindingOf("trash-held"));
  scene.Undelete("a");
  ASSERT_TRUE(scene.Call(TrashConfirmRequest()).ok());
  scene.Run(10);
  EXPECT_THAT(scene.Trash(), IsEmpty());
  EXPECT_TRUE(scene.Holds({1, 2}));
}

TEST(Trash, AnAttachedVolumeLeavesTheTrashAfterARollback) {
  for (const bool client_restarts : {false, true}) {
    TrashScene scene({});
    scene.Delete("a");
    scene.cluster().metadata().TakeImage();
    scene.Undelete("a");
    scene.WriteRound(2);
    if (client_restarts) scene.cluster().more_clients().front().Crash();
    scene.RollBack();
    EXPECT_THAT(scene.Trash(), IsEmpty());
    scene.WriteRound(3);
    EXPECT_TRUE(scene.Holds({1, 2, 3}));
  }
}

TEST(Trash, ARollbackDoesNotOfferAPurgedVolume) {
  TrashScene scene({});
  scene.Delete("a");
  scene.cluster().metadata().TakeImage();
  ASSERT_TRUE(scene.Call(Named<TrashPurgeRequest>("a")).ok());
  scene.RollBack();
  EXPECT_THAT(scene.Trash(), IsEmpty());
}

}  // namespace
}  // namespace storpool::sim
