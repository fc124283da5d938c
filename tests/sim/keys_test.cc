// Locked disks and the rotation of the secret.
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/aging.h"
#include "lib/sim/key_changes.h"

namespace storpool::sim {
namespace {

class KeysTest : public testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(SetUpAged(cluster_), absl::OkStatus()); }
  bool HasFinding(const std::string& kind) {
    return std::ranges::count(StatusOf(cluster_).findings(), kind, &Finding::kind) > 0;
  }

  Cluster cluster_{{.seed = 1,
                    .level = model::kClusterLevelMax,
                    .encrypted = true,
                    .keyrings = true,
                    .seams = {}}};
};

TEST_F(KeysTest, ALockedDiskReturnsWithTheKeyServer) {
  cluster_.load().Run(true);
  cluster_.site().key_server_is_up = false;
  SimNode& node = *cluster_.nodes().back();
  node.Crash(/*power_lost=*/true);
  node.Start();
  cluster_.Await(Duration::Seconds(10), [] { return false; });
  EXPECT_TRUE(HasFinding("disk-locked"));
  cluster_.load().Run(false);
  cluster_.Await(Duration::Seconds(200), [] { return false; });
  cluster_.site().key_server_is_up = true;
  EXPECT_TRUE(cluster_.Await(Duration::Seconds(32), [&] { return !node.chains().empty(); }));
  EXPECT_EQ(AwaitHealthyStatus(cluster_), absl::OkStatus());
  const StatusAnswer status = StatusOf(cluster_);  // Only some simulated disks are encrypted.
  for (const Finding& finding : status.findings()) EXPECT_EQ(finding.kind(), "partly-encrypted");
  EXPECT_TRUE(HasFinding("partly-encrypted"));
  EXPECT_EQ(cluster_.load().verdict(), absl::OkStatus());
}

// The locked disk may be the only one that knows the newest members of a chain.
TEST_F(KeysTest, ARestoreWaitsForALockedDisk) {
  cluster_.metadata().TakeImage();
  SimNode& node = *cluster_.nodes().back();
  cluster_.site().key_server_is_up = false;
  node.Crash(/*power_lost=*/true);
  node.Start();
  cluster_.Await(Duration::Seconds(10), [] { return false; });
  cluster_.metadata().RollBackAll();
  cluster_.metadata().Start();
  cluster_.Await(Duration::Seconds(30), [] { return false; });
  EXPECT_TRUE(HasFinding("restoring"));
  cluster_.site().key_server_is_up = true;
  EXPECT_TRUE(cluster_.Await(Duration::Seconds(40), [&] {
    return !cluster_.metadata().leader().state().cluster().restoring();
  }));
}

TEST_F(KeysTest, MetadataFromBeforeARotationReportsNoHostAsPending) {
  KeyChanges changes(cluster_, 1);
  cluster_.set_look([&changes] { changes.Look(); });
  const auto rotate = [&](uint64_t times) {
    changes.StartRotations();
    cluster_.Await(Duration::Seconds(10), [&] { return changes.rotations() == times; });
    return changes.FinishRotations();
  };
  ASSERT_EQ(rotate(1), absl::OkStatus());
  cluster_.metadata().TakeImage();
  ASSERT_EQ(rotate(2), absl::OkStatus());
  cluster_.set_look(nullptr);
  // Until the nodes' copies have the last phase, a restore asks the operator to repeat it.
  cluster_.Await(Duration::Seconds(5), [] { return false; });
  cluster_.metadata().RollBackAll();
  cluster_.Heal();
  cluster_.Await(Duration::Seconds(10), [] { return false; });
  EXPECT_TRUE(cluster_.metadata().leader().live().node(1).up);
  EXPECT_FALSE(HasFinding("secret-rotation"));
}

TEST_F(KeysTest, ARollbackUndoesNoChangeOfSecurity) {
  const auto apply = [this](const std::string& text) {
    metadata::Command command;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &command));
    ASSERT_EQ(cluster_.metadata().Do(command).status(), absl::OkStatus());
  };
  const auto state = [this]() -> const metadata::State& {
    return cluster_.metadata().leader().state();
  };
  apply("create_token {token {name: 'a' role: ACCESS_ROLE_ADMIN} digest: 'revoked'}");
  cluster_.metadata().TakeImage();
  apply("delete_token {name: 'a'}");
  apply("create_token {token {name: 'a' role: ACCESS_ROLE_READ} digest: 'valid'}");
  apply("change_security {revoke_initial_token: true}");
  apply("change_security {encrypts: true}");
  apply("change_security {disks {encrypted: true}}");
  cluster_.Await(Duration::Seconds(20), [] { return false; });
  const std::string security = state().cluster().security().DebugString();
  ASSERT_EQ(state().cluster().security().order().wire(), WIRE_ENCRYPTION_REQUIRED);
  cluster_.metadata().RollBackAll();
  cluster_.Heal();
  ASSERT_TRUE(cluster_.Await(Duration::Seconds(60), [&] {
    return cluster_.metadata().ready() && state().cluster().has_rollback() &&
           !state().cluster().restoring();
  }));
  EXPECT_EQ(state().cluster().security().DebugString(), security);
  ASSERT_EQ(state().records().tokens.all().size(), 1u);
  EXPECT_EQ(state().records().tokens.all().begin()->second.digest(), "valid");
  EXPECT_FALSE(HasFinding("security-unverified"));
}

TEST(ProtectionTest, OutlastsMetadataFromBeforeItsFeatureLevel) {
  Cluster cluster({.seed = 1, .level = model::kProtectionLevel - 1, .keyrings = true, .seams = {}});
  ASSERT_EQ(cluster.SetUp(), absl::OkStatus());
  const auto run = [&] { cluster.Await(Duration::Seconds(20), [] { return false; }); };
  cluster.metadata().TakeImage();
  metadata::Command raise, protect;
  raise.mutable_raise_cluster_level()->set_to(model::kProtectionLevel);
  protect.mutable_change_security()->mutable_disks()->set_encrypted(true);
  ASSERT_EQ(cluster.metadata().Do(raise).status(), absl::OkStatus());
  ASSERT_EQ(cluster.metadata().Do(protect).status(), absl::OkStatus());
  run();
  cluster.metadata().RollBackAll();
  cluster.Heal();
  run();
  const metadata::State& state = cluster.metadata().leader().state();
  ASSERT_LT(state.cluster_level(), model::kProtectionLevel);
  const StatusAnswer status = StatusOf(cluster);
  EXPECT_GT(std::ranges::count(status.findings(), "disk-unencrypted", &Finding::kind), 0);
  ASSERT_EQ(cluster.metadata().Do(raise).status(), absl::OkStatus());
  run();
  EXPECT_TRUE(state.cluster().security().order().disks().encrypted());
}

}  // namespace
}  // namespace storpool::sim
