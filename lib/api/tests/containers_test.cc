// What a driver for containers needs of metadata: one writer, limits of time, errors that can be
// told apart, snapshots of several writers, changed blocks, clones in a row.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "lib/api/testing/api_fixture.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/errors.h"

namespace storpool::api {
namespace {

using metadata::ErrorName;
using metadata::ErrorReason;
using testing::HasSubstr;
using Ranges = std::vector<std::pair<uint64_t, uint64_t>>;  // first block, blocks

class ContainersTest : public ApiTest {
 protected:
  void Raise() { ASSERT_TRUE(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).ok()); }
  absl::StatusOr<AttachAnswer> Exclusive(uint32_t client) {
    AttachRequest attach;
    attach.set_volume("v");
    attach.set_client(client);
    attach.set_exclusive(true);
    return Call<AttachAnswer>(attach);
  }
  absl::Status Detach(uint32_t client, bool force) {
    DetachRequest detach;
    detach.set_volume("v");
    detach.set_client(client);
    detach.set_force(force);
    detach.set_timeout_seconds(1);
    return Call<ChangeAnswer>(detach).status();
  }
  absl::Status Snapshot(const std::string& volume, const std::string& name) {
    return Call<SnapshotCreateAnswer>(SnapshotOf(volume, name)).status();
  }
  absl::Status Clone(const std::string& name, const std::string& parent, uint64_t size_bytes = 0) {
    VolumeCreateRequest create;
    create.set_name(name);
    create.set_parent(parent);
    create.set_size_bytes(size_bytes);
    return Call<VolumeCreateAnswer>(create).status();
  }
  void Resize(uint64_t size_bytes) {
    VolumeUpdateRequest update;
    update.set_name("v");
    update.set_size_bytes(size_bytes);
    update.set_shrink_ok(true);
    ASSERT_TRUE(Call<ChangeAnswer>(update).ok());
  }
  Volume Get(const std::string& name) { return *cluster.state().FindVolume(name); }
  // In the newest layer of "v".
  void Write(uint64_t place, uint64_t mask) {
    const uint64_t lineage = Get("v").lineage();
    for (uint32_t node = 1; node <= 3; ++node) {
      cluster.node(node).marks[{lineage, cluster.state().NewestLayer(lineage)}][place] |= mask;
    }
  }
  absl::StatusOr<Ranges> Changes(const std::string& snapshot, const std::string& since,
                                 uint64_t from = 0) {
    SnapshotChangesRequest request;
    request.set_snapshot(snapshot);
    request.set_since(since);
    request.set_offset_bytes(from);
    for (Ranges all;;) {
      const auto page = Call<SnapshotChangesAnswer>(request);
      if (!page.ok()) return page.status();
      for (const auto& range : page->ranges())
        all.emplace_back(range.offset_bytes() / kBlockBytes, range.size_bytes() / kBlockBytes);
      if (page->next_offset_bytes() == page->size_bytes()) return all;
      request.set_offset_bytes(page->next_offset_bytes());
    }
  }
};

TEST_F(ContainersTest, AllOfItWaitsForItsLevel) {
  EXPECT_THAT(Exclusive(1).status().ToString(), HasSubstr("level"));
  ASSERT_TRUE(Snapshot("v", "s").ok());
  EXPECT_THAT(Changes("s", "").status().ToString(), HasSubstr("level 3"));
  Attach(1);
  EXPECT_EQ(cluster.client(1).Find("v")->first_generation(), 0u);
}

TEST_F(ContainersTest, AnExclusiveAttachNamesWhoWritesUntilThatIsFenced) {
  Raise();
  const absl::StatusOr<AttachAnswer> first = Exclusive(1);
  ASSERT_TRUE(first.ok()) << first.status();
  cluster.client(1).Kill(true);
  cluster.client(1).Start();
  EXPECT_EQ(Exclusive(1).value().first_generation(), first->first_generation())
      << "only its session is new";
  cluster.client(1).mute = true;
  const Instant began = cluster.clock.Now();
  EXPECT_EQ(ErrorName(Detach(1, false)), "busy");
  EXPECT_LT(cluster.clock.Now() - began, Duration::Seconds(2));
  const absl::Status refused = Exclusive(2).status();
  EXPECT_EQ(ErrorReason(refused), "writtenElsewhere");
  EXPECT_THAT(refused.ToString(), HasSubstr("read-write to client 1;"));
  ASSERT_TRUE(Detach(1, true).ok());
  EXPECT_GT(Exclusive(2).value().first_generation(), first->first_generation());
}

TEST_F(ContainersTest, ErrorsOfOneNameHaveReasons) {
  Raise();
  EXPECT_EQ(ErrorReason(Exclusive(9).status()), "noSuchClient");
  ASSERT_TRUE(Snapshot("v", "s").ok());
  const absl::Status small = Clone("c", "s", 4096);
  EXPECT_EQ(ErrorName(small), "invalidParam");
  EXPECT_EQ(ErrorReason(small), "smallerThanParent");
}

TEST_F(ContainersTest, ASnapshotOfTwoWritersNeedsBothHeld) {
  Raise();
  Attach(1);
  Attach(2);
  ASSERT_TRUE(Snapshot("v", "s").ok());
  for (const uint32_t client : {1u, 2u}) {
    EXPECT_FALSE(cluster.client(client).hold_orders.at(0).alone());
    EXPECT_GT(cluster.client(client).Find("v")->layer(), Get("s").layer());
  }
  cluster.client(2).times_out = true;
  EXPECT_EQ(ErrorName(Snapshot("v", "late")), "busy");
}

// In the new layer it would be ahead of the other one.
TEST_F(ContainersTest, AWriterWhoseSessionIsRenewedWaitsForTheSnapshotOfTwo) {
  Raise();
  Attach(1);
  Attach(2);
  cluster.client(1).Kill(true);
  cluster.client(2).holds = false;
  ASSERT_TRUE(cluster.Snapshot({"v"}).ok());
  cluster.client(1).Start();
  cluster.Run(Duration::Millis(500));
  ASSERT_EQ(cluster.state().operations().size(), 1u);
  EXPECT_TRUE(cluster.state().attachments().at({Get("v").id(), 1}).held_back());
}

TEST_F(ContainersTest, ChangesAreJoinedAndHaveWhatWasCutOffInBetween) {
  Raise();
  Write(0, 1);
  ASSERT_TRUE(Snapshot("v", "a").ok());
  Write(1, uint64_t{1} << 63 | 0b1101);
  Write(2, UINT64_MAX);
  Resize(uint64_t{1000} * kBlockBytes);
  Resize(uint64_t{8} << 30);
  Write(30000, 2);
  ASSERT_TRUE(Snapshot("v", "b").ok());
  Write(3, 1);
  constexpr uint64_t kOfA = (1 << 30) / kBlockBytes;
  EXPECT_EQ(Changes("b", "a").value(),
            (Ranges{{64, 1}, {66, 2}, {127, 65}, {1000, kOfA - 1000}, {30000 * 64 + 1, 1}}));
  EXPECT_EQ(Changes("b", "", uint64_t{130} * kBlockBytes).value(),
            (Ranges{{130, 62}, {30000 * 64 + 1, 1}}));
  EXPECT_EQ(Changes("a", "").value(), (Ranges{{0, 1}}));
  EXPECT_EQ(ErrorName(Changes("a", "b").status()), "invalidParam");
  EXPECT_EQ(ErrorName(Changes("a", "", uint64_t{2} << 30).status()), "invalidParam");
}

TEST_F(ContainersTest, AFullPageOfChangesGoesOnInTheNext) {
  Raise();
  for (uint64_t place = 0; place < 2100; ++place) Write(place, 0x5555555555555555);
  ASSERT_TRUE(Snapshot("v", "a").ok());
  const Ranges all = Changes("a", "").value();
  ASSERT_EQ(all.size(), 2100u * 32);
  EXPECT_EQ(all[65536], (Ranges::value_type{2 * 65536, 1}));
}

TEST_F(ContainersTest, ChangesAreNeverToldInPart) {
  Raise();
  ASSERT_TRUE(Snapshot("v", "a").ok());
  for (uint32_t node = 1; node <= 3; ++node) cluster.node(node).counts = node != 2;
  EXPECT_THAT(Changes("a", "").status().ToString(), HasSubstr("node 2 did not answer"));
}

TEST_F(ContainersTest, ALongRowOfClonesFreesItself) {
  Raise();
  std::string parent = "v";
  size_t longest = 0;
  for (uint32_t i = 0; i < kForeignParentsMax + 4; ++i) {
    const std::string snapshot = absl::StrCat("s", i);
    ASSERT_TRUE(Snapshot(parent, snapshot).ok());
    parent = absl::StrCat("c", i);
    ASSERT_TRUE(Clone(parent, snapshot).ok()) << i;
    cluster.Run(Duration::Seconds(1));
    longest = std::max(longest, cluster.state().Ancestors(Get(parent).lineage()).size());
  }
  EXPECT_EQ(longest, 9u);
}

}  // namespace
}  // namespace storpool::api
