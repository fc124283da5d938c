// The holder of a leased id loses metadata, and writes on after its id and lock have gone to
// another program (design 5.9).
#include <gtest/gtest.h>

#include <string>

#include "lib/base/check.h"
#include "lib/client/volume/volume.h"
#include "lib/model/client_ids.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

// Leases the first id, and locks the volume "a".
class Program final : public ClientUser {
 public:
  Program(RecoveryScene& scene, uint16_t host)
      : scene_(scene), client_(scene.cluster().site(), ClientId(host), [this](const std::string&) {
          return this;
        }) {
    client_.Start();
    scene.Run(2);
    AttachRequest attach;
    attach.set_volume("a");
    attach.set_client(model::kLeasedClientIdMin);
    attach.set_write_lock(true);
    EXPECT_EQ(scene.Call(attach).status(), absl::OkStatus());
  }
  ~Program() override { client_.Crash(); }

  void OnVolume(client::Volume& volume, env::Reactor&) override { volume_ = &volume; }
  void OnDetach() override {}
  void OnVolumeGone() override { volume_ = nullptr; }

  bool has_volume() const { return volume_ != nullptr; }
  void LoseMetadata(bool lost) { scene_.cluster().site().control.CutOff(client_.host(), lost); }
  absl::Status Write(uint8_t fill) {
    if (volume_ == nullptr) return absl::NotFoundError("no session");
    block::TestIo io;
    volume_->Start(PrepareWrite(&io, volume_->pool(), 0, kBlockBytes, fill));
    SP_CHECK(scene_.Await([&] { return io.done > 0; }));
    return io.status;
  }

 private:
  RecoveryScene& scene_;
  client::Volume* volume_ = nullptr;
  SimClient client_;
};

bool AwaitFreeId(RecoveryScene& scene) {
  return scene.Await(
      [&] { return scene.state().FindClient(model::kLeasedClientIdMin) == nullptr; });
}

TEST(LeasedClientTest, AFormerHolderStaysFencedOnRebuiltAndRestartedDisks) {
  RecoveryScene scene({});
  scene.Detach("a");
  {
    Program former(scene, 5001);
    ASSERT_EQ(former.Write(2), absl::OkStatus());
    former.LoseMetadata(true);
    ASSERT_TRUE(AwaitFreeId(scene));
    Program next(scene, 5002);
    for (int node = 1; node <= 3; ++node) {
      scene.Stop({node});
      scene.ReplaceDrive(node);
      scene.Start({node});
      ASSERT_EQ(scene.cluster().AwaitHealthy(Duration::Seconds(150)), absl::OkStatus());
    }
    ASSERT_TRUE(scene.Heals());
    ASSERT_EQ(next.Write(3), absl::OkStatus());
    ASSERT_TRUE(former.has_volume());
    EXPECT_FALSE(former.Write(4).ok());
  }
  ASSERT_TRUE(AwaitFreeId(scene));
  scene.Attach("a");
  EXPECT_EQ(scene.Read(0, 0), 3);
}

TEST(LeasedClientTest, AFormerHolderThatReturnsIsRefusedAndDisturbsNobody) {
  RecoveryScene scene({});
  scene.Detach("a");
  Program former(scene, 5001);
  former.LoseMetadata(true);
  ASSERT_TRUE(AwaitFreeId(scene));
  Program next(scene, 5002);
  former.LoseMetadata(false);
  EXPECT_TRUE(scene.Await([&] { return !former.has_volume(); }));
  scene.Run(40);
  EXPECT_FALSE(former.has_volume());
  EXPECT_EQ(next.Write(3), absl::OkStatus());
}

}  // namespace
}  // namespace storpool::sim
