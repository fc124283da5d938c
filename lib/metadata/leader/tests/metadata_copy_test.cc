// What nodes are given to keep, and the metadata that comes back from it.

#include "lib/metadata/state/restore/metadata_copy.h"

#include <gtest/gtest.h>

#include <memory>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/testing/fake_cluster.h"

namespace storpool::metadata {
namespace {

class MetadataCopyTest : public testing::Test {
 protected:
  void SetUp() override {
    cluster.Standard();
    ASSERT_TRUE(cluster.CreateVolume("v").ok());
    cluster.Run(Duration::Seconds(2));
  }

  DiskSummaries Summaries() {
    DiskSummaries all;
    for (uint32_t id = 1; id <= 3; ++id) {
      const FakeNode& node = cluster.node(id);
      DiskSummaries::One& one = *all.add_disks();
      one.set_cluster(cluster.state().cluster().uuid());
      one.set_disk(node.disks[0].id());
      one.set_store(node.disks[0].store());
      one.set_ark_base(node.ark_base);
      one.set_ark_changes(node.ark_changes);
      for (const auto& [chain, held] : node.chains)
        *one.add_configs()->mutable_named() = held.opened;
    }
    return all;
  }

  const State& RebuiltFrom(const DiskSummaries& disks) {
    store = {};
    const ClusterRecord& record = cluster.state().cluster();
    EXPECT_TRUE(Rebuild(disks, record.uuid(), record.secret(), store).ok());
    rebuilt = std::make_unique<State>(store);
    EXPECT_TRUE(rebuilt->Load().ok());
    return *rebuilt;
  }

  FakeCluster cluster;
  env::MemoryKeyValueStore store;
  std::unique_ptr<State> rebuilt;
};

TEST_F(MetadataCopyTest, ItHasNoSecret) {
  const std::string& secret = cluster.state().cluster().secret();
  EXPECT_EQ((cluster.node(1).ark_base + cluster.node(1).ark_changes).find(secret),
            std::string::npos);
  EXPECT_EQ(RebuiltFrom(Summaries()).cluster().secret(), secret);
}

TEST_F(MetadataCopyTest, ANodeThatWasAwayHidesNothingNewer) {
  cluster.node(1).Kill(true);
  ASSERT_TRUE(cluster.CreateVolume("w").ok());
  cluster.Run(Duration::Seconds(5));
  const State& state = RebuiltFrom(Summaries());
  EXPECT_TRUE(state.FindVolume("w").ok());
  ASSERT_EQ(state.chains().size(), cluster.state().chains().size());
  for (const auto& [raw, chain] : cluster.state().chains()) {
    EXPECT_EQ(state.chains().at(raw).config().named().DebugString(),
              chain.config().named().DebugString());
  }
}

TEST_F(MetadataCopyTest, ManyChangesMakeANewBaseForWhichOldChangesDoNotHold) {
  const std::string old_base = cluster.node(1).ark_base;
  ASSERT_TRUE(cluster.CreateVolume("gone").ok());
  cluster.Run(Duration::Seconds(2));
  EXPECT_EQ(cluster.node(1).ark_base, old_base);
  const std::string old_changes = cluster.node(1).ark_changes;
  Command remove;
  remove.mutable_delete_volume()->mutable_remove()->set_name("gone");
  ASSERT_TRUE(cluster.Do(remove).ok());
  for (int i = 0; i < 250; ++i)
    ASSERT_TRUE(cluster.CreateVolume(absl::StrCat(std::string(190, 'v'), i)).ok());
  cluster.Run(Duration::Seconds(2));
  EXPECT_NE(cluster.node(1).ark_base, old_base);
  DiskSummaries disks = Summaries();
  EXPECT_EQ(RebuiltFrom(disks).volumes().size(), 251u);
  // As after a power cut between the two notes.
  for (DiskSummaries::One& one : *disks.mutable_disks()) one.set_ark_changes(old_changes);
  EXPECT_FALSE(RebuiltFrom(disks).FindVolume("gone").ok());
}

TEST_F(MetadataCopyTest, AnOldBackupThatWaitsForANodeLeavesItAlone) {
  const std::string backup = cluster.TakeBackup();
  const std::string base = cluster.node(1).ark_base;
  cluster.RestoreFrom(backup);
  cluster.node(1).Start();
  cluster.Run(Duration::Seconds(10));
  ASSERT_TRUE(cluster.state().cluster().restoring());
  EXPECT_EQ(cluster.node(1).ark_base, base);
}

TEST_F(MetadataCopyTest, DamageIsAnErrorOrPassedOver) {
  const DiskSummaries whole = Summaries();
  const ClusterRecord& record = cluster.state().cluster();
  for (size_t at = 0; at < whole.disks(0).ark_base().size(); ++at) {
    DiskSummaries damaged = whole;
    damaged.mutable_disks()->DeleteSubrange(1, 2);
    (*damaged.mutable_disks(0)->mutable_ark_base())[at] ^= 0x10;
    store = {};
    const absl::StatusOr<Rebuilt> made = Rebuild(damaged, record.uuid(), record.secret(), store);
    EXPECT_TRUE(made.ok() || absl::IsDataLoss(made.status()) || absl::IsNotFound(made.status()))
        << made.status();
  }
}

}  // namespace
}  // namespace storpool::metadata
