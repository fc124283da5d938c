// Whoever asks has an answer within 10 s: it is done, or what it waits for; that goes on, and the
// same command says how far it is.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "lib/api/testing/api_fixture.h"

namespace storpool::api {
namespace {

using metadata::ErrorName;

class WaitingTest : public ApiTest {
 protected:
  template <class Answer, class Request>
  absl::StatusOr<Answer> InTime(const Request& request) {
    // It may come later, too.
    auto answer = std::make_shared<absl::StatusOr<Answer>>(absl::UnknownError("no answer"));
    admin->Call(request, [answer](absl::StatusOr<Answer> r) { *answer = std::move(r); });
    for (int i = 0; i < 100 && absl::IsUnknown(answer->status()); ++i) {
      cluster.Run(Duration::Millis(100));
    }
    return *answer;
  }
  void StopNodes() {
    for (const uint32_t id : {1, 2, 3}) cluster.node(id).Kill(true);
    cluster.Run(Duration::Seconds(1));
  }
  static DetachRequest ForcedDetach() {
    DetachRequest detach;
    detach.set_volume("v");
    detach.set_client(1);
    detach.set_force(true);
    return detach;
  }
  static ReassignRequest ForcedMove() {
    ReassignRequest move;
    ReassignRequest::One& entry = *move.add_entries();
    entry.set_volume("v");
    entry.set_detach_all(true);
    entry.set_force(true);
    entry.add_rw(2);
    move.set_wait(true);
    return move;
  }
  uint64_t Fence() {
    return cluster.state().fences().empty() ? 0 : cluster.state().fences().begin()->first;
  }
};

TEST_F(WaitingTest, AForcedDetachSaysWhichChainsAreDown) {
  Attach(1);
  StopNodes();
  const absl::Status first = InTime<ChangeAnswer>(ForcedDetach()).status();
  EXPECT_EQ(ErrorName(first), "busy");
  EXPECT_EQ(first.message(),
            "client 1 may still use volume v: 64 of 64 chains have not fenced its previous "
            "session; 64 chains of template t are down: they wait for disks 10, 20, 30; the detach "
            "continues in the background");
  const uint64_t fence = Fence();
  ASSERT_NE(fence, 0u);
  EXPECT_EQ(InTime<ChangeAnswer>(ForcedDetach()).status(), first);
  EXPECT_EQ(Fence(), fence);  // asked again, it does not begin again
  ASSERT_EQ(cluster.state().attachments().size(), 1u);
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).Start();
  cluster.Run(Duration::Seconds(5));
  EXPECT_TRUE(cluster.state().attachments().empty());
}

TEST_F(WaitingTest, AForcedMoveGoesOnWhenTheChainsAreBack) {
  Attach(1);
  StopNodes();
  const absl::Status first = InTime<ChangeAnswer>(ForcedMove()).status();
  EXPECT_EQ(ErrorName(first), "busy");
  EXPECT_NE(first.message().find("they wait for disks 10, 20, 30"), std::string::npos) << first;
  const uint64_t fence = Fence();
  EXPECT_EQ(InTime<ChangeAnswer>(ForcedMove()).status(), first);
  EXPECT_EQ(Fence(), fence);
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).Start();
  EXPECT_TRUE(InTime<ChangeAnswer>(ForcedMove()).ok());
  EXPECT_EQ(cluster.client(1).Find("v"), nullptr);
  EXPECT_TRUE(cluster.client(2).Find("v")->granted());
}

TEST_F(WaitingTest, AForcedMoveWinsOverASnapshot) {
  Attach(1);
  cluster.client(1).mute = true;
  absl::StatusOr<SnapshotCreateAnswer> snapshot = absl::UnknownError("no answer");
  admin->Call(SnapshotOf("v", "s"), [&](auto r) { snapshot = std::move(r); });
  cluster.Run(Duration::Millis(500));
  ASSERT_TRUE(absl::IsUnknown(snapshot.status()));
  EXPECT_TRUE(InTime<ChangeAnswer>(ForcedMove()).ok());
  EXPECT_TRUE(cluster.client(2).Find("v")->granted());
  EXPECT_EQ(ErrorName(snapshot.status()), "busy");
  EXPECT_EQ(snapshot.status().message(),
            "the snapshot could not be created: volume v was moved by force meanwhile; I/O "
            "continues; try again");
}

TEST_F(WaitingTest, AMoveThatCannotBeDoesNotEndASnapshot) {
  Attach(1);
  cluster.node(2).keeps_lines = false;
  ASSERT_TRUE(cluster.Snapshot({"v"}).ok());
  ReassignRequest move = ForcedMove();
  move.mutable_entries(0)->set_rw(0, 7);
  EXPECT_EQ(ErrorName(InTime<ChangeAnswer>(move).status()), "invalidParam");
  EXPECT_EQ(cluster.state().operations().size(), 1u);
}

TEST_F(WaitingTest, ASnapshotSaysWhichClientStandsStill) {
  Attach(1);
  cluster.client(1).mute = true;
  const absl::Status status = InTime<SnapshotCreateAnswer>(SnapshotOf("v", "s")).status();
  EXPECT_EQ(ErrorName(status), "busy");
  EXPECT_NE(status.message().find("client 1 does not answer"), std::string::npos) << status;
}

TEST_F(WaitingTest, ASnapshotSaysWhichDisksAreDown) {
  Attach(1);
  StopNodes();
  const absl::Status status = InTime<SnapshotCreateAnswer>(SnapshotOf("v", "s")).status();
  EXPECT_EQ(ErrorName(status), "busy");
  EXPECT_NE(status.message().find("disks 10, 20, 30"), std::string::npos) << status;
}

TEST_F(WaitingTest, ADetachSaysThatItsClientStandsStill) {
  Attach(1);
  cluster.client(1).mute = true;
  DetachRequest detach = ForcedDetach();
  detach.set_force(false);
  const absl::Status status = InTime<ChangeAnswer>(detach).status();
  EXPECT_EQ(ErrorName(status), "busy");
  EXPECT_EQ(status.message(),
            "client 1 has not released volume v yet; the detach continues in the background; see "
            "attach list");
}

TEST_F(WaitingTest, AnAttachSaysThatItsClientIsDown) {
  cluster.client(2).Kill(true);
  AttachRequest attach;
  attach.set_volume("v");
  attach.set_client(2);
  attach.set_timeout_seconds(5);
  EXPECT_EQ(ErrorName(InTime<AttachAnswer>(attach).status()), "busy");
  cluster.client(2).Start();
  EXPECT_TRUE(InTime<AttachAnswer>(attach).ok());
}

TEST_F(WaitingTest, AClientThatDoesNotFollowIsNamed) {
  cluster.client(2).mute = true;
  AttachRequest attach;
  attach.set_volume("v");
  attach.set_client(2);
  attach.set_no_wait(true);
  ASSERT_TRUE(InTime<AttachAnswer>(attach).ok());
  ClientStatusRequest request;
  request.set_client(2);
  request.set_wait(true);
  const absl::Status status = InTime<ClientStatusAnswer>(request).status();
  EXPECT_EQ(ErrorName(status), "busy");
  EXPECT_NE(status.message().find("client 2"), std::string::npos) << status;
}

TEST_F(WaitingTest, WhatIsStoredIsCountedWithoutANodeThatStandsStill) {
  cluster.node(2).counts = false;
  SpaceListRequest request;
  const auto space = InTime<SpaceListAnswer>(request);
  EXPECT_TRUE(space.ok() || ErrorName(space.status()) == "busy") << space.status();
}

}  // namespace
}  // namespace storpool::api
