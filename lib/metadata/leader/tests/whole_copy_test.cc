// From feature level 6 the disks have the whole state, and a restore continues from it.
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/metadata/leader/testing/store_comparison.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/restore/backup.h"
#include "lib/metadata/state/restore/metadata_copy.h"

namespace storpool::metadata {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;
using Extent = MetadataCopyExtent;

constexpr char kChapSecret[] = "chap-secret-4711";

class WholeCopyTest : public testing::Test {
 protected:
  void SetUp() override {
    cluster.options.keys = [this] { return keys; };
    cluster.Standard();
    Must("raise_cluster_level { to: 5 }");
    Pass();
    backup_of_level_5 = cluster.TakeBackup();
    Must("raise_cluster_level { to: 6 }");
    ASSERT_TRUE(cluster.CreateVolume("v").ok());
    Pass();
    backup = cluster.TakeBackup();
  }

  const State& state() { return cluster.state(); }
  void Pass(int seconds = 2) { cluster.Run(Duration::Seconds(seconds)); }
  void Must(const std::string& text) {
    Command command;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &command));
    ASSERT_EQ(cluster.Do(command).status(), absl::OkStatus()) << text;
  }
  void AddToken(const std::string& name) {
    Must("create_token { token { name: '" + name + "' role: ACCESS_ROLE_ADMIN } digest: '" +
         std::string(32, name[0]) + "' }");
  }
  void AddInitiator() {
    Must(absl::StrCat("change_iscsi { commands { create_initiator { initiator: 'iqn.2020-01.a:1' ",
                      "chap { username: 'u' secret: '", kChapSecret, "' } } } }"));
  }
  void AddBucket(const std::string& name, size_t bytes) {
    Must("key_value { what: CREATE bucket: '" + name + "' set { name: 'k' value: '" +
         std::string(bytes, 'x') + "' } }");
  }
  void AddLargeVolumes(int count) {
    std::string tags;
    for (int i = 0; i < 100; ++i) {
      absl::StrAppend(&tags, "tags { name: 't", i, "' value: '", std::string(190, 'x'), "' } ");
    }
    for (int i = 0; i < count; ++i) {
      Must(absl::StrCat("create_volume { create { name: 'large", large_volumes++,
                        "' template_name: 't' size_bytes: 1048576 ", tags, "} }"));
    }
  }
  void SetRoom(uint64_t bytes) {
    for (const uint32_t id : {1, 2, 3}) {
      cluster.node(id).disks[0].set_size_bytes(32 * bytes);
      cluster.node(id).Cut();
    }
    Pass();
  }
  void Restore(const std::string& from, const std::vector<uint32_t>& nodes = {1, 2, 3}) {
    cluster.RestoreFrom(from);
    for (const uint32_t id : nodes) {
      cluster.node(id).Start();
      Pass();
    }
  }
  FakeNode::Copy& CopyOf(uint32_t node) { return cluster.node(node).copies[node * 10]; }
  const Extent& NewestOf(uint32_t node) { return CopyOf(node).stored.head().newest(); }
  std::string Alarms() {
    std::string texts;
    for (const auto& alarm : cluster.leader().live().alarms()) texts += alarm.text() + "\n";
    return texts;
  }
  Rebuilt RebuildFrom(uint32_t node, const std::vector<ClusterKey>& secrets) {
    DiskSummaries disks;
    DiskSummaries::One& one = *disks.add_disks();
    one.set_cluster(state().cluster().uuid());
    *one.mutable_copy() = NewestOf(node);
    one.set_copy_bytes(CopyOf(node).bytes);
    rebuilt = {};
    return Rebuild(disks, one.cluster(), std::string(32, 'f'), rebuilt, secrets).value();
  }
  void ExpectWholeOn(uint32_t node) {
    EXPECT_THAT(RebuildFrom(node, {keys.used}).missing, IsEmpty());
    StoreComparison comparison(
        {{"applied", {}, "of one log"}, {"cluster", {"version_base"}, "too"}});
    EXPECT_THAT(comparison.Differences(cluster.store, rebuilt), IsEmpty());
  }

  ClusterKeys keys{{SecretKey("secret")}};
  FakeCluster cluster;
  std::string backup, backup_of_level_5;
  env::MemoryKeyValueStore rebuilt;
  int large_volumes = 0;
};

TEST_F(WholeCopyTest, ItReplacesTheNotesAndCostsInProportionToTheChange) {
  AddLargeVolumes(50);
  Pass();
  EXPECT_EQ(cluster.node(1).ark_base, "");
  const uint64_t before = cluster.node(1).copy_bytes_written;
  EXPECT_GT(before, 1000000u);
  ASSERT_TRUE(cluster.CreateVolume("small").ok());
  Pass();
  EXPECT_LT(cluster.node(1).copy_bytes_written - before, 1000u);
  cluster.RestartLeader();
  cluster.node(1).Kill(true);
  Pass();
  Must("delete_volume { remove { name: 'large1' } }");
  cluster.node(1).Start();
  Pass(10);
  EXPECT_LT(cluster.node(1).copy_bytes_written - before, 100000u) << "it is not written anew";
  ExpectWholeOn(1);
}

TEST_F(WholeCopyTest, AStreamThatHasGrownOrIsDamagedIsWrittenAnew) {
  AddBucket("b", 60000);
  for (int i = 0; i < 30; ++i) {
    Must(absl::StrCat("key_value { what: SET bucket: 'b' set { name: 'n' value: '", i, "' } }"));
    Pass(1);
    EXPECT_LT(CopyOf(1).bytes.size(), 600000u);
  }
  const uint64_t stream = CopyOf(1).stored.stream();
  CopyOf(1).stored.set_damaged(true);
  cluster.node(1).Cut();
  Pass();
  EXPECT_GT(CopyOf(1).stored.stream(), stream);
  ExpectWholeOn(1);
}

TEST_F(WholeCopyTest, SecretsAreSealedAndFollowARotation) {
  AddInitiator();
  Pass();
  EXPECT_THAT(CopyOf(1).bytes, Not(HasSubstr(kChapSecret)));
  EXPECT_THAT(CopyOf(1).bytes, Not(HasSubstr(state().cluster().secret())));
  const ClusterKey first = keys.used, second{SecretKey("second"), 2};
  keys.also_accepted = second;
  EXPECT_EQ(cluster.leader().metadata_copies().SpreadOf(state().version()).have, 0u);
  Pass();
  EXPECT_EQ(cluster.leader().metadata_copies().SpreadOf(state().version()).have, 3u);
  EXPECT_THAT(RebuildFrom(1, {second}).missing, IsEmpty());
  ExpectWholeOn(1);
  keys = {second};
  Pass();
  ExpectWholeOn(1);
  EXPECT_THAT(RebuildFrom(1, {first}).missing,
              ElementsAre("secret of IscsiInitiator iqn.2020-01.a:1"));
  State loaded(rebuilt);
  ASSERT_TRUE(loaded.Load().ok());
  const std::string replaced = IscsiOf(loaded).initiators(0).chap().secret();
  EXPECT_EQ(replaced.size(), 16u) << "a missing secret opens nothing";
  EXPECT_NE(replaced, kChapSecret);
  EXPECT_TRUE(loaded.FindVolume("v").ok());
}

TEST_F(WholeCopyTest, AFullDiskFollowsARotationAndDropsTheOldSealsWhenItHasRoom) {
  AddInitiator();
  Pass();
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).is_full = true;
  const uint64_t stream = CopyOf(1).stored.stream();
  const ClusterKey second{SecretKey("second"), 2};
  keys = {second};
  Pass();
  EXPECT_EQ(cluster.leader().metadata_copies().SpreadOf(state().version()).have, 3u);
  EXPECT_THAT(RebuildFrom(1, {second}).missing, IsEmpty());
  ExpectWholeOn(1);
  cluster.node(1).is_full = false;
  cluster.Run(Duration::Seconds(35));
  EXPECT_NE(CopyOf(1).stored.stream(), stream);
}

TEST_F(WholeCopyTest, ARestoreTakesTheNewestCopyAndRepeatsTheOperatorsCommands) {
  ASSERT_TRUE(cluster.CreateVolume("w").ok());
  Pass();
  cluster.node(1).Kill(true);
  ASSERT_TRUE(cluster.CreateVolume("x").ok());
  Pass();
  Restore(backup, {1});
  EXPECT_TRUE(state().FindVolume("w").ok());
  EXPECT_FALSE(state().FindVolume("x").ok());
  const uint64_t version = state().version();
  Must("forget_service { node: 3 }");
  cluster.node(2).Start();
  Pass(4);
  EXPECT_FALSE(state().cluster().restoring());
  EXPECT_TRUE(state().FindVolume("x").ok());
  EXPECT_GT(state().version(), version);
  EXPECT_EQ(state().records().staged.size() + state().records().to_repeat.size(), 0u);
  ExpectWholeOn(1);
}

TEST_F(WholeCopyTest, ABackupOfALowerLevelIsRaisedToTheCopy) {
  Restore(backup_of_level_5);
  EXPECT_FALSE(state().cluster().restoring());
  EXPECT_EQ(state().cluster_level(), 6u);
  EXPECT_TRUE(state().FindVolume("v").ok());
}

TEST_F(WholeCopyTest, ARestoreThatIsInterruptedOrRestoredStillTakesTheCopy) {
  AddLargeVolumes(50);
  Pass();
  cluster.RestoreFrom(backup);
  cluster.RestoreFrom(cluster.TakeBackup());
  cluster.node(1).Start();
  cluster.leader().WaitUntil(
      [](const State& now, const LiveView&) { return now.records().staged.size() > 1; }, {},
      [this](const absl::Status&) { backup = cluster.TakeBackup(); });
  Pass();
  env::MemoryKeyValueStore staged;
  ASSERT_TRUE(metadata::Restore(backup, staged).ok());
  ASSERT_TRUE(staged.Get("staged/" + EncodeKey(uint64_t{0})).ok());
  Restore(backup);
  EXPECT_FALSE(state().cluster().restoring());
  EXPECT_TRUE(state().FindVolume("large49").ok());
}

TEST_F(WholeCopyTest, ADamagedCopyGivesWayToAnother) {
  ASSERT_TRUE(cluster.CreateVolume("w").ok());
  Pass();
  CopyOf(1).bytes.replace(0, 4, "\xff\xff\xff\xff");
  Restore(backup, {1});
  EXPECT_THAT(Alarms(), HasSubstr("cannot be used"));
  for (const uint32_t id : {2, 3}) cluster.node(id).Start();
  Pass(4);
  EXPECT_TRUE(state().FindVolume("w").ok());
  EXPECT_FALSE(state().cluster().restoring());
  ExpectWholeOn(1);
}

TEST_F(WholeCopyTest, TheBucketsOfUsersAreLeftOutFirst) {
  AddBucket("old", 10);
  backup = cluster.TakeBackup();
  SetRoom(200000);
  for (const char* name : {"a", "b", "c", "d"}) AddBucket(name, 60000);
  AddBucket("storpool.backup", 10);
  Pass();
  EXPECT_EQ(NewestOf(1).scope(), Extent::WITHOUT_BUCKETS);
  EXPECT_THAT(RebuildFrom(1, {keys.used}).missing, ElementsAre(HasSubstr("buckets")));
  Restore(backup);
  EXPECT_THAT(Alarms(), HasSubstr("buckets"));
  EXPECT_TRUE(state().FindBucket("storpool.backup") && state().FindBucket("old"));
  EXPECT_FALSE(state().FindBucket("a"));
  EXPECT_EQ(NewestOf(1).scope(), Extent::WHOLE);
}

TEST_F(WholeCopyTest, AccessRecordsAreWrittenWhenNothingElseFits) {
  for (const bool is_full : {false, true}) {
    AddToken("leaked");
    const std::string name = absl::StrCat("kept", is_full);
    ASSERT_TRUE(cluster.CreateVolume(name).ok());
    SetRoom(200000);
    if (is_full) {
      for (const uint32_t id : {1, 2, 3}) cluster.node(id).is_full = true;
      AddLargeVolumes(1);
      cluster.RestartLeader();  // The streams cannot be continued.
    } else {
      AddLargeVolumes(20);
    }
    Pass();
    Must("delete_token { name: 'leaked' }");
    Pass();
    EXPECT_EQ(NewestOf(1).scope(), Extent::ACCESS);
    EXPECT_EQ(cluster.leader().metadata_copies().SpreadOf(state().version()).have, 3u);
    Restore(backup);
    EXPECT_THAT(Alarms(), HasSubstr("outdated"));
    EXPECT_TRUE(state().FindVolume(name).ok()) << "the last whole state is kept beside them";
    EXPECT_THAT(state().records().tokens.all(), IsEmpty());
  }
}

TEST_F(WholeCopyTest, OnlyTheTwoLargestDisksOfANodeKeepIt) {
  FakeNode& node = cluster.AddNode(4, {41, 42, 43});
  Pass();
  EXPECT_EQ(node.copies[43].bytes, "");
  node.disks[2].set_size_bytes(uint64_t{20} << 30);
  node.Cut();
  Pass();
  EXPECT_NE(node.copies[41].bytes, "");
  EXPECT_EQ(node.copies[42].bytes, "");
  EXPECT_NE(node.copies[43].bytes, "");
}

TEST_F(WholeCopyTest, ItTakesTenThousandVolumesWithTheirSnapshots) {
  Must("create_snapshots { create { volumes { volume: 'v' name: 's' } } }");
  Pass();
  const Volume volume = state().FindVolume("v").value(), snapshot = state().FindVolume("s").value();
  cluster.StopLeader();
  Records r;
  ASSERT_TRUE(r.Load(cluster.store).ok());
  for (uint64_t id = 100; id < 110100; ++id) {
    const auto layer = static_cast<uint32_t>((id - 100) % 11);
    Volume one = layer == 0 ? volume : snapshot;
    one.set_id(id);
    one.set_name(absl::StrCat("name-", id));
    one.set_lineage(id - layer);
    one.set_layer(layer);
    for (int i = 0; i < 5; ++i) {
      Tag& tag = *one.add_tags();
      tag.set_name(absl::StrCat("tag-name-", i));
      tag.set_value(absl::StrCat("the-value-of-", id));
    }
    Line line = *r.lines.Find(volume.lineage());
    line.set_lineage(id);
    line.set_volume(id);
    if (layer == 0) r.lines.Put(id, line);
    LayerRecord record = *r.layers.Find({volume.lineage(), snapshot.layer()});
    record.set_sealed(layer != 0);
    record.set_snapshot(layer == 0 ? 0 : id);
    r.layers.Put({id - layer, layer == 0 ? 11 : layer}, record);
    r.volumes.Put(id, one);
  }
  ASSERT_TRUE(cluster.store.Write(r.batch, /*sync=*/true).ok());
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).copies.clear();
  cluster.node(2).keeps_copy = cluster.node(3).keeps_copy = false;
  cluster.StartLeader();
  for (const uint32_t id : {1, 2}) cluster.node(id).Connect();
  for (int i = 0; i < 1000 && NewestOf(1).version() < state().version(); ++i) {
    cluster.node(1).Pump();
    cluster.reactor.RunUntilIdle();
  }
  ExpectWholeOn(1);
  EXPECT_GT(CopyOf(1).bytes.size(), 30u << 20);
}

TEST(ChangedKeysTest, OldErasuresAreForgotten) {
  ChangedKeys keys;
  keys.Begin(0);
  for (uint64_t version = 1; version <= 100000; ++version) {
    keys.OnChanged({absl::StrCat("key", version), std::nullopt}, version);
  }
  EXPECT_GT(keys.known_since(), 70000u);
  EXPECT_LT(keys.known_since(), 91000u);
  EXPECT_EQ(keys.Next({}).value_or(ChangedKeys::Entry()).position.first, keys.known_since() + 1);
}

}  // namespace
}  // namespace storpool::metadata
