// Client fences, leased client ids and write locks (design 5.9).
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/testing/api_fixture.h"

namespace storpool::api {
namespace {

using metadata::ClientLeases;
using metadata::ErrorReason;
using metadata::FakeClient;
using testing::HasSubstr;

constexpr uint32_t kLeased = 4096;

class FencingTest : public ApiTest {
 protected:
  void Raise() { ASSERT_TRUE(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).ok()); }
  void Pass(int64_t seconds) { cluster.Run(Duration::Seconds(seconds)); }
  void RenewAdmin() {
    admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), Admin::Self());
  }
  void RestartLeader() {
    cluster.RestartLeader();
    RenewAdmin();
  }
  // All nodes come back a second after `first`.
  void Restore(const std::string& backup, const std::function<void()>& first) {
    cluster.RestoreFrom(backup);
    RenewAdmin();
    first();
    Pass(1);
    for (uint32_t node = 1; node <= 3; ++node) cluster.node(node).Start();
    Pass(8);
  }
  void Restart(uint32_t client) {
    cluster.client(client).Kill(true);
    cluster.client(client).Start();
    cluster.Run(Duration::Millis(300));
  }
  void AttachMany(int count) {
    for (int i = 0; i < count; ++i) {
      metadata::Command command;
      command.mutable_attach()->set_volume(absl::StrCat("v", i));
      command.mutable_attach()->set_client(1);
      ASSERT_TRUE(cluster.CreateVolume(command.attach().volume()).ok());
      ASSERT_TRUE(cluster.Do(command).ok());
    }
    Pass(1);
  }
  absl::Status TryAttach(uint32_t client, AttachRequest attach = {}) {
    attach.set_volume("v");
    attach.set_client(client);
    return Call<AttachAnswer>(attach).status();
  }
  absl::Status Lock(uint32_t client, Rights rights = READ_WRITE) {
    AttachRequest attach;
    attach.set_write_lock(true);
    attach.set_rights(rights);
    return TryAttach(client, attach);
  }
  absl::Status Detach(uint32_t client, bool force, uint64_t lease = 0) {
    DetachRequest detach;
    detach.set_volume("v");
    detach.set_client(client);
    detach.set_force(force);
    detach.set_lease(lease);
    detach.set_timeout_seconds(2);
    return Call<ChangeAnswer>(detach).status();
  }
  absl::Status GiveTo(uint32_t client, bool detach_all) {
    ReassignRequest move;
    ReassignRequest::One& one = *move.add_entries();
    one.set_volume("v");
    one.add_rw(client);
    one.set_detach_all(detach_all);
    move.set_timeout_seconds(2);
    return Call<ChangeAnswer>(move).status();
  }
  int64_t Granted() {
    return std::ranges::count_if(cluster.state().attachments(),
                                 [](const auto& one) { return one.second.attachment().granted(); });
  }
  uint32_t GenerationOf(uint32_t client, const std::string& volume) {
    return cluster.state()
        .attachments()
        .at({cluster.state().FindVolume(volume)->id(), client})
        .attachment()
        .generation();
  }
  uint32_t SomeEpoch() { return cluster.state().chains().begin()->second.config().named().epoch(); }
  bool IsHealthy() { return Call<StatusAnswer>(StatusRequest()).value().healthy(); }
  FakeClient& AddLeased(uint32_t expected_id = kLeased) {
    FakeClient& client = cluster.AddClient(expected_id);
    cluster.Run(Duration::Millis(100));
    return client;
  }
};

TEST_F(FencingTest, ARestartCostsEachNodeOneRaiseHoweverManyVolumes) {
  Raise();
  AttachMany(300);
  RestartLeader();
  Pass(1);
  const uint32_t epoch = SomeEpoch();
  const uint64_t commands = cluster.state().applied();
  cluster.client(1).attachments_told = 0;
  Restart(1);
  EXPECT_EQ(Granted(), 300);
  EXPECT_EQ(cluster.node(1).raises_told, 1u);
  EXPECT_EQ(SomeEpoch(), epoch);
  EXPECT_LE(cluster.state().applied() - commands, 300u + 3);  // one device report per volume
  EXPECT_LE(cluster.client(1).attachments_told, 3u * 300);
}

TEST_F(FencingTest, ALateClientFenceAddsOneRaiseAndOneFloorPerChain) {
  Raise();
  AttachMany(100);
  for (uint32_t node = 1; node <= 3; ++node)
    cluster.node(node).raises = cluster.node(node).opens = false;
  Restart(1);
  EXPECT_EQ(Granted(), 0);
  Pass(1);
  EXPECT_EQ(Granted(), 100);
  EXPECT_LE(cluster.node(1).raises_told, 64u + 2);
  cluster.client(1).Cut();
  cluster.Run(Duration::Millis(200));
  const AttachmentsSection& told = cluster.client(1).sections["attachments/1"].attachments();
  ASSERT_EQ(told.floors_size(), 64);
  EXPECT_EQ(told.floors(0).epoch(), SomeEpoch());
  EXPECT_EQ(told.attachments(0).floors_size(), 0);
}

TEST_F(FencingTest, BelowLevel4NothingIsRepeatedWhileASlowNodeAnswers) {
  AttachMany(20);
  const uint32_t epoch = SomeEpoch();
  metadata::FakeNode& slow = cluster.node(3);
  slow.raises = false;
  Restart(1);
  slow.raises = true;
  for (const RaiseOrder& order : std::exchange(slow.raise_orders, {})) {
    EXPECT_NE(order.raises(0).volume(), 0u) << "released nodes refuse a client fence";
    slow.raise_orders.push_back(order);
    cluster.Run(Duration::Millis(500));
  }
  EXPECT_EQ(Granted(), 20);
  EXPECT_EQ(slow.raises_told, 20u);
  EXPECT_EQ(SomeEpoch(), epoch);
}

TEST_F(FencingTest, AnUnansweredOrderIsRepeatedEverMoreRarely) {
  Attach(1);
  cluster.node(3).raises = false;
  EXPECT_FALSE(Detach(1, false).ok());
  Pass(60);
  EXPECT_THAT(cluster.node(3).raises_told, testing::AllOf(testing::Gt(3u), testing::Lt(10u)));
}

TEST_F(FencingTest, AClientFenceSurvivesTheLeaderAndYieldsToAForcedDetach) {
  Raise();
  Attach(1);
  AttachMany(3);
  cluster.node(3).raises = false;
  Restart(1);
  Restart(1);
  ASSERT_EQ(cluster.state().fences().size(), 1u);
  RestartLeader();
  cluster.node(3).raises = true;
  EXPECT_TRUE(Detach(1, true).ok());
  EXPECT_EQ(Granted(), 3);
  EXPECT_EQ(cluster.state().attachments().size(), 3u);
}

TEST_F(FencingTest, LaterSessionsAreAboveAClientFence) {
  Raise();
  AttachMany(1);
  Attach(2);
  cluster.client(2).mute = true;
  EXPECT_FALSE(GiveTo(1, true).ok());  // Client 1 now waits for "v".
  for (int i = 0; i < 5; ++i) Restart(1);
  ASSERT_TRUE(cluster.CreateVolume("new").ok());
  Attach(1, "new");
  EXPECT_GT(GenerationOf(1, "new"), GenerationOf(1, "v0"));
  EXPECT_GT(GenerationOf(1, "v"), GenerationOf(1, "v0"));
}

TEST_F(FencingTest, NewVolumesAreAboveClientFencesThatARestoreLost) {
  Raise();
  const std::string backup = cluster.TakeBackup();
  Attach(1);
  for (int i = 0; i < 5; ++i) Restart(1);
  const uint32_t lost = GenerationOf(1, "v");
  Restore(backup, [] {});
  ASSERT_TRUE(cluster.CreateVolume("new").ok());
  cluster.client(2).Start();
  Attach(2, "new");
  EXPECT_GT(GenerationOf(2, "new"), lost);
}

TEST_F(FencingTest, ABackupFromBelowLevel4LearnsClientFencesFromTheDisks) {
  cluster.node(2).disks[0].set_highest_client_fence(77);
  Restore(cluster.TakeBackup(), [&] { cluster.client(1).Start(); });
  ASSERT_TRUE(cluster.CreateVolume("new").ok());
  Attach(1, "new");
  EXPECT_GT(GenerationOf(1, "new"), 77u);
}

TEST_F(FencingTest, LeasesAndLocksNeedLevel4) {
  const FakeClient& client = AddLeased();
  EXPECT_TRUE(client.refused_for_good);
  EXPECT_THAT(client.refusal, HasSubstr("metadata level raise"));
  EXPECT_THAT(Lock(1).ToString(), HasSubstr("feature level 4"));
}

TEST_F(FencingTest, AConfiguredIdCannotBeOneOfTheLeased) {
  Raise();
  metadata::Command join;
  join.mutable_client_joined()->mutable_client()->set_id(kLeased);
  EXPECT_THAT(cluster.Do(join).status().ToString(), HasSubstr("not within 1 and 4095"));
}

TEST_F(FencingTest, ADeadHolderLeavesNothingAndIsNeverAFinding) {
  Raise();
  AddLeased();
  ASSERT_TRUE(Lock(kLeased).ok());
  cluster.client(kLeased).Kill(true);
  Pass(5);
  EXPECT_TRUE(IsHealthy());
  EXPECT_EQ(ErrorReason(Lock(1)), "writeLocked");
  Pass(6);
  EXPECT_TRUE(cluster.state().attachments().empty());
  EXPECT_EQ(cluster.state().FindClient(kLeased), nullptr);
  EXPECT_TRUE(IsHealthy());
  EXPECT_TRUE(Lock(1).ok());
}

TEST_F(FencingTest, AnIdIsReusedOnlyAfterItsFence) {
  Raise();
  FakeClient& client = AddLeased();
  Attach(kLeased);
  const uint64_t lease = cluster.state().FindClient(kLeased)->lease();
  cluster.node(3).raises = false;
  ToMetadata leaving;
  leaving.mutable_leaving();
  client.Say(leaving);
  EXPECT_EQ(AddLeased(kLeased + 1).leased_id, kLeased + 1);
  EXPECT_EQ(ErrorReason(TryAttach(kLeased)), "leaseEnded");
  EXPECT_FALSE(client.refused_for_good);
  cluster.node(3).raises = true;
  Pass(1);
  EXPECT_TRUE(client.refused_for_good);
  Restart(kLeased);
  ASSERT_EQ(client.leased_id, kLeased);
  Attach(kLeased);
  EXPECT_EQ(ErrorReason(Detach(kLeased, true, lease)), "leaseEnded");
  EXPECT_EQ(Granted(), 1);
}

TEST_F(FencingTest, AHolderThatWasPausedTooLongCannotReturn) {
  Raise();
  FakeClient& client = AddLeased();
  Attach(kLeased);
  client.mute = true;
  cluster.Run(ClientLeases::kSilence - Duration::Seconds(2));
  EXPECT_EQ(Granted(), 1);
  Pass(4);
  EXPECT_TRUE(cluster.state().attachments().empty());
  client.mute = client.refused_for_good = false;
  client.Cut();
  Pass(1);
  EXPECT_FALSE(client.registered);
  EXPECT_TRUE(client.refused_for_good);
  EXPECT_THAT(client.refusal, HasSubstr("connect again"));
}

TEST_F(FencingTest, ALeaseSurvivesALostLinkAndAnOutageOfMetadata) {
  Raise();
  FakeClient& client = AddLeased();
  Attach(kLeased);
  const uint32_t generation = GenerationOf(kLeased, "v");
  client.seen_version = cluster.state().version();
  client.Cut();
  Pass(1);
  cluster.StopLeader();
  Pass(60);
  RestartLeader();
  Pass(40);
  EXPECT_TRUE(client.registered);
  EXPECT_EQ(GenerationOf(kLeased, "v"), generation);
}

TEST_F(FencingTest, AnIsolatedLeaderEndsNoLease) {
  Raise();
  AddLeased().mute = true;
  for (uint32_t node = 1; node <= 3; ++node) cluster.node(node).mute = true;
  Pass(60);
  EXPECT_NE(cluster.state().FindClient(kLeased), nullptr);
}

TEST_F(FencingTest, ALeaseInABackupExpiresAfterTheRestore) {
  Raise();
  AddLeased();
  ASSERT_TRUE(Lock(kLeased).ok());
  Restore(cluster.TakeBackup(), [] {});
  cluster.Run(ClientLeases::kSilence);
  EXPECT_TRUE(cluster.state().attachments().empty());
  EXPECT_EQ(cluster.state().FindClient(kLeased), nullptr);
}

TEST_F(FencingTest, ALockRefusesLaterWritersWhereExclusiveDoesNot) {
  Raise();
  AttachRequest exclusive, reader;
  exclusive.set_exclusive(true);
  reader.set_rights(READ_ONLY);
  ASSERT_TRUE(TryAttach(1, exclusive).ok());
  EXPECT_TRUE(TryAttach(2).ok());
  EXPECT_EQ(ErrorReason(Lock(1)), "writtenElsewhere");
  ASSERT_TRUE(Detach(2, false).ok());
  ASSERT_TRUE(Lock(1).ok());
  EXPECT_TRUE(TryAttach(1).ok());
  EXPECT_EQ(ErrorReason(TryAttach(2)), "writeLocked");
  EXPECT_EQ(ErrorReason(GiveTo(2, false)), "writeLocked");
  EXPECT_EQ(metadata::ErrorName(Lock(2, READ_ONLY)), "invalidParam");
  EXPECT_TRUE(TryAttach(2, reader).ok());
  EXPECT_EQ(ErrorReason(GiveTo(2, false)), "writeLocked");
}

TEST_F(FencingTest, ALockEndsOnlyWithTheFenceOfItsDetach) {
  Raise();
  ASSERT_TRUE(Lock(1).ok());
  Restart(1);
  RestartLeader();
  Pass(1);
  cluster.node(3).raises = false;
  EXPECT_FALSE(Detach(1, false).ok());
  EXPECT_EQ(ErrorReason(TryAttach(2)), "writeLocked");
  cluster.node(3).raises = true;
  Pass(1);
  EXPECT_TRUE(Lock(2).ok());
}

TEST_F(FencingTest, AMoveEndsTheLockUnlessItsHolderRefuses) {
  Raise();
  ASSERT_TRUE(Lock(1).ok());
  cluster.client(1).holds_open = "v";
  EXPECT_FALSE(GiveTo(2, true).ok());
  EXPECT_EQ(ErrorReason(TryAttach(2)), "writeLocked");
  cluster.client(1).holds_open.clear();
  EXPECT_TRUE(GiveTo(2, true).ok());
  EXPECT_TRUE(TryAttach(1).ok());
}

TEST_F(FencingTest, AStaleLockInABackupYieldsToTheCurrentHolder) {
  Raise();
  ASSERT_TRUE(Lock(1).ok());
  const std::string backup = cluster.TakeBackup();
  ASSERT_TRUE(Detach(1, false).ok());
  ASSERT_TRUE(Lock(2).ok());
  Pass(60);  // for the metadata copy on the disks
  Restore(backup, [&] { cluster.client(2).Start(); });
  ASSERT_EQ(cluster.state().attachments().size(), 1u);
  EXPECT_THAT(TryAttach(1).ToString(), HasSubstr("client 2 with a write lock"));
}

}  // namespace
}  // namespace storpool::api
