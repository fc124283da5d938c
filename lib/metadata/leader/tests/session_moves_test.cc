// A session that still writes an old layer keeps its volume busy only for a while (design 9.3).
#include <gtest/gtest.h>

#include <string>

#include "lib/metadata/leader/testing/snapshots_fixture.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// A snapshot has failed, and client 1 still has requests out to the old layer of "v".
class SessionMovesTest : public SnapshotsTest {
 protected:
  void SetUp() override {
    SnapshotsTest::SetUp();
    Attach("v", 1);
    client().times_out = true;
    client().drains = false;
    ASSERT_TRUE(cluster.Snapshot({"v"}).ok());
    cluster.Run(Duration::Seconds(1));
    ASSERT_EQ(ErrorName(cluster.Snapshot({"v"}).status()), "busy");
  }
  FakeClient& client() { return cluster.client(1); }
  static Command Resize(uint64_t size_bytes) {
    Command command;
    VolumeUpdateRequest& update = *command.mutable_update_volume()->mutable_update();
    update.set_name("v");
    update.set_size_bytes(size_bytes);
    update.set_shrink_ok(true);
    return command;
  }
  static Command CreateSnapshot() {
    Command command;
    command.mutable_create_snapshots()->mutable_create()->add_volumes()->set_volume("v");
    return command;
  }
  // The drain ends, and the log applies its record and `command` before the leader's next turn.
  void DrainAndDo(const Command& command) {
    absl::Status status = absl::UnknownError("no answer");
    client().drains = true;
    client().Pump();
    cluster.reactor.Post([&] {
      cluster.leader().Propose(command, [&](const auto& result) { status = result.status(); });
    });
    cluster.reactor.RunUntilIdle();
    ASSERT_EQ(status, absl::OkStatus());
  }
  void ExpectThatASnapshotSucceeds() {
    client().times_out = false;
    ASSERT_EQ(cluster.Snapshot({"v"}).status(), absl::OkStatus());
    cluster.Run(Duration::Seconds(1));
    EXPECT_TRUE(Exists("s-v"));
    EXPECT_EQ(LineOf("v").layers_size(), 2);
    EXPECT_TRUE(client().unfinished.empty());
  }
  // The client may only be cut off from metadata, and still serve I/O.
  void ExpectThatOnlyTheRemedyFencesALostClient(const Command& command) {
    const uint32_t generation = At("v", 1).generation();
    client().Kill(false);
    cluster.Run(Duration::Seconds(20));
    const absl::Status refusal = cluster.Do(command).status();
    EXPECT_NE(refusal.message().find("run 'detach volume v client 1 force yes'"), std::string::npos)
        << refusal;
    cluster.Run(Duration::Seconds(5));
    EXPECT_EQ(At("v", 1).generation(), generation);

    Command remedy;
    auto& detach = *remedy.mutable_detach();
    detach.set_volume("v");
    detach.set_client(1);
    detach.set_force(true);
    ASSERT_EQ(cluster.Do(remedy).status(), absl::OkStatus());
    cluster.Run(Duration::Seconds(1));
    EXPECT_EQ(cluster.Do(command).status(), absl::OkStatus());
  }
};

TEST_F(SessionMovesTest, ASnapshotThatBeginsAsTheSessionMovesMayFailToo) {
  DrainAndDo(CreateSnapshot());
  cluster.Run(Duration::Seconds(1));
  ExpectThatASnapshotSucceeds();
}

TEST_F(SessionMovesTest, AShrinkAsTheSessionMovesMovesItAgain) {
  DrainAndDo(Resize(1 << 29));
  cluster.Run(Duration::Seconds(1));
  ExpectThatASnapshotSucceeds();
}

TEST_F(SessionMovesTest, AClientThatDoesNotReportTheDrainIsAskedAgain) {
  client().never_drained = client().hold_orders.back().id();
  client().drains = true;
  cluster.Run(cluster.options.hold_time * 2);
  ExpectThatASnapshotSucceeds();
}

TEST_F(SessionMovesTest, ARefusedSnapshotFencesNobody) {
  ExpectThatOnlyTheRemedyFencesALostClient(CreateSnapshot());
}

TEST_F(SessionMovesTest, ARefusedCloneFencesNobody) {
  Command command;
  command.mutable_create_volume()->mutable_create()->set_name("clone");
  command.mutable_create_volume()->mutable_create()->set_base_on("v");
  ExpectThatOnlyTheRemedyFencesALostClient(command);
}

TEST_F(SessionMovesTest, ARefusedChangeOfPlacementFencesNobody) {
  Command command;
  command.mutable_raise_cluster_level()->set_to(model::kLiveMovesLevel);
  ASSERT_EQ(cluster.Do(command).status(), absl::OkStatus());
  command.mutable_update_volume()->mutable_update()->set_name("v");
  command.mutable_update_volume()->mutable_update()->set_replication(2);
  ExpectThatOnlyTheRemedyFencesALostClient(command);
}

TEST_F(SessionMovesTest, ARefusedResizeFencesNobody) {
  ExpectThatOnlyTheRemedyFencesALostClient(Resize(uint64_t{1} << 31));
}

}  // namespace
}  // namespace storpool::metadata
