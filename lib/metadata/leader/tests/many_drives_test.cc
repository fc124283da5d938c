// Tables whose size follows their group: what the leader names, and what a cluster makes of it.
#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>
#include <map>
#include <set>

#include "lib/base/limits.h"
#include "lib/base/random.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/metadata/state/command_level.h"
#include "lib/placement/locate.h"

namespace storpool::metadata {
namespace {

class ManyDrivesTest : public testing::Test {
 protected:
  // Equal disks in the group "default", and the template "t" of three copies.
  void Build(uint32_t disks, uint32_t nodes, uint32_t level = kManyDrivesLevel) {
    cluster.StartLeader();
    cluster.Init();
    Command raise, group, create;
    raise.mutable_raise_cluster_level()->set_to(level);
    ASSERT_TRUE(cluster.Do(raise).ok());
    group.mutable_update_group()->set_name("default");
    for (uint32_t node = 0; node < nodes; ++node) {
      std::vector<uint32_t> ids;
      for (uint32_t id = node; id < disks; id += nodes) ids.push_back(id);
      cluster.AddNode(node + 1, ids);
      group.mutable_update_group()->mutable_add_disks()->Add(ids.begin(), ids.end());
    }
    cluster.Run(Duration::Millis(200));
    ASSERT_TRUE(cluster.Do(group).ok());
    create.mutable_create_template()->set_name("t");
    create.mutable_create_template()->set_replication(3);
    ASSERT_TRUE(cluster.Do(create).ok());
    cluster.Run(Duration::Millis(500));
  }
  const Table& NewestTable() { return cluster.state().tables().rbegin()->second; }

  FakeCluster cluster;
};

struct Size {
  uint32_t disks, nodes, chains;
};
void PrintTo(const Size& size, std::ostream* out) { *out << size.disks << " disks"; }

class EqualDisksTest : public ManyDrivesTest, public testing::WithParamInterface<Size> {
 protected:
  void ExpectEven(const std::string& what, const std::vector<uint64_t>& by_disk) {
    const auto [least, most] = std::ranges::minmax(by_disk);
    std::cout << by_disk.size() << " disks, " << what << ": " << least << " to " << most << "\n";
    EXPECT_GT(least, 0u) << what;
    EXPECT_LE(most * 100, least * 105) << what;
  }
};

TEST_P(EqualDisksTest, HaveEqualChainsHeadsTailsAndBytes) {
  const Size size = GetParam();
  Build(size.disks, size.nodes);
  ASSERT_EQ(NewestTable().chains(), size.chains);
  ASSERT_EQ(cluster.FullyServing(3), size.chains);
  // Full volumes of 1 to 500 GiB, 1 TiB for each disk with all copies.
  std::vector<uint64_t> chunks_of_chain(size.chains);
  Random random(7);
  for (uint64_t lineage = 1, gib = 0; gib * 3 < size.disks * 1024; ++lineage) {
    const uint64_t size_gib = 1 + random.Next() % 500;
    gib += size_gib;
    for (uint32_t chunk = 0; chunk < (size_gib << 30) / kChunkBytes; ++chunk) {
      ++chunks_of_chain[placement::Locate(LineageId(lineage), ChunkIndex(chunk), size.chains)];
    }
  }
  std::vector<uint64_t> chains(size.disks), heads(size.disks), tails(size.disks),
      chunks(size.disks);
  for (const auto& [raw, chain] : cluster.state().chains()) {
    const ChainConfig& config = chain.config().named();
    EXPECT_EQ(config.epoch(), 1u) << "the relocator had something to change";
    ++heads[config.members(0).disk()];
    ++tails[config.members(2).disk()];
    for (const ChainMember& member : config.members()) {
      ++chains[member.disk()];
      chunks[member.disk()] += chunks_of_chain[raw & 0xffff];
    }
  }
  ExpectEven("chains", chains);
  ExpectEven("heads", heads);
  ExpectEven("tails", tails);
  ExpectEven("chunks", chunks);
}

INSTANTIATE_TEST_SUITE_P(Clusters, EqualDisksTest,
                         testing::Values(Size{3, 3, 64}, Size{24, 3, 512}, Size{190, 8, 4096},
                                         Size{240, 10, 8192}));

TEST_F(ManyDrivesTest, BelowItsLevelATableHas64ChainsAndKeepsThemWhenThatIsRaised) {
  Build(24, 3, kManyDrivesLevel - 1);
  EXPECT_EQ(NewestTable().chains(), 64u);
  Command raise;
  raise.mutable_raise_cluster_level()->set_to(kManyDrivesLevel);
  ASSERT_TRUE(cluster.Do(raise).ok());
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(cluster.state().chains().size(), 64u);
  Command sized;
  sized.mutable_create_template();
  sized.set_table_chains(512);
  EXPECT_EQ(LevelOf(sized), kManyDrivesLevel);
}

TEST_F(ManyDrivesTest, TheRelocatorSpreadsPeersAndHeadsOfAGrownTableAndSettles) {
  Build(3, 3);
  Command group;
  group.mutable_update_group()->set_name("default");
  for (uint32_t disk = 3; disk < 9; ++disk) {
    cluster.AddNode(disk + 1, {disk});
    group.mutable_update_group()->add_add_disks(disk);
  }
  cluster.Run(Duration::Millis(500));
  ASSERT_TRUE(cluster.Do(group).ok());
  cluster.Run(Duration::Seconds(30));
  ASSERT_EQ(cluster.FullyServing(3), 64u);
  std::map<uint32_t, std::set<uint32_t>> met;
  std::map<uint32_t, uint32_t> chains, heads, tails, epochs;
  for (const auto& [raw, chain] : cluster.state().chains()) {
    const ChainConfig& config = chain.config().named();
    epochs[config.chain()] = config.epoch();
    ++heads[config.members(0).disk()];
    ++tails[config.members(2).disk()];
    for (const ChainMember& member : config.members()) {
      ++chains[member.disk()];
      for (const ChainMember& other : config.members()) met[member.disk()].insert(other.disk());
    }
  }
  for (uint32_t disk = 0; disk < 9; ++disk) {
    EXPECT_GE(met[disk].size(), 7u) << disk;
    EXPECT_LE(chains[disk], 23u) << disk;
    EXPECT_LE(heads[disk], 8u) << disk;
    EXPECT_LE(tails[disk], 8u) << disk;
  }
  cluster.RestartLeader();  // It plans again.
  cluster.Run(Duration::Seconds(10));
  for (const auto& [raw, epoch] : epochs) {
    EXPECT_EQ(cluster.state().FindChain(raw)->config().named().epoch(), epoch);
  }
}

TEST_F(ManyDrivesTest, ALateFenceNamesNoMoreChainsAtOnceThanACommandTakes) {
  cluster.options.chains_per_command = 40;
  Build(3, 3);
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  cluster.AddClient(1);
  cluster.Run(Duration::Millis(200));
  Command attach;
  attach.mutable_attach()->set_volume("v");
  attach.mutable_attach()->set_client(1);
  attach.mutable_attach()->set_rights(READ_WRITE);
  ASSERT_TRUE(cluster.Do(attach).ok());
  cluster.Run(Duration::Seconds(1));
  cluster.node(3).raises = false;
  cluster.client(1).Kill(true);
  cluster.client(1).Start();
  cluster.Run(Duration::Millis(1800));
  const auto is_named_again = [](const auto& c) { return c.second.config().named().epoch() > 1; };
  EXPECT_EQ(std::ranges::count_if(cluster.state().chains(), is_named_again), 40);
  cluster.Run(Duration::Millis(1500));
  EXPECT_TRUE(cluster.client(1).Find("v")->granted());
}

TEST_F(ManyDrivesTest, EachCommandThatMakesATableNamesItsSize) {
  Build(6, 3);
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  const auto expect_table = [&](const Command& command, const std::string& group) {
    Command make;
    make.mutable_update_group()->set_name(group);
    for (uint32_t disk = 0; disk < 6; ++disk) make.mutable_update_group()->add_add_disks(disk);
    ASSERT_TRUE(cluster.Do(make).ok());
    ASSERT_EQ(cluster.Do(command).status(), absl::OkStatus()) << group;
    cluster.Run(Duration::Seconds(1));
    EXPECT_EQ(NewestTable().place_tail(), group);
    // With 64 a disk would have too few of this table's chains.
    EXPECT_GE(NewestTable().chains(), 128u) << group;
  };
  const auto volume = [](const std::string& name, const std::string& base_on) {
    Command command;
    VolumeCreateRequest& create = *command.mutable_create_volume()->mutable_create();
    create.set_name(name);
    create.set_base_on(base_on);
    create.set_size_bytes(1 << 30);
    create.set_replication(1);
    create.set_place_tail(name);
    return command;
  };
  expect_table(volume("own", ""), "own");
  expect_table(volume("clone", "v"), "clone");
  Command move, change, attach;
  move.mutable_update_volume()->mutable_update()->set_name("own");
  move.mutable_update_volume()->mutable_update()->set_place_tail("moved");
  expect_table(move, "moved");
  change.mutable_update_template()->mutable_update()->set_name("t");
  change.mutable_update_template()->mutable_update()->set_replication(1);
  change.mutable_update_template()->mutable_update()->set_place_tail("changed");
  expect_table(change, "changed");
  // The clone of a volume that is written is made by a later command, which seals it.
  cluster.AddClient(1);
  cluster.Run(Duration::Millis(200));
  attach.mutable_attach()->set_volume("v");
  attach.mutable_attach()->set_client(1);
  attach.mutable_attach()->set_rights(READ_WRITE);
  ASSERT_TRUE(cluster.Do(attach).ok());
  cluster.Run(Duration::Seconds(1));
  expect_table(volume("sealed", "v"), "sealed");
}

}  // namespace
}  // namespace storpool::metadata
