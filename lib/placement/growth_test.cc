// Tables that are created on few disks and then grow: usable space, peers, heads and tails, how
// much is copied, and that the plans settle.
#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>
#include <map>
#include <set>
#include <vector>

#include "lib/base/random.h"
#include "lib/placement/align.h"
#include "lib/placement/even.h"
#include "lib/placement/fill.h"
#include "lib/placement/plan.h"

namespace storpool::placement {
namespace {

using Counts = std::vector<size_t>;  // by disk

class GrowthTest : public testing::Test {
 protected:
  // Equal disks with ids from 0, dealt out to `nodes` nodes, all in one group.
  void SetDisks(size_t count, size_t nodes) {
    disks.clear();
    Group group{"all", {}};
    for (size_t i = 0; i < count; ++i) {
      const DiskId id(static_cast<uint16_t>(i));
      disks.push_back({id, NodeId(static_cast<uint16_t>(i % nodes)), "", 1ull << 40});
      group.disks.push_back(id);
    }
    policy = {3, group, group, group};
  }
  std::vector<Row> NewTable(size_t chains) const {
    return *FillEvenly(disks, policy, static_cast<uint32_t>(chains), {});
  }
  static std::vector<Chain> Serving(const std::vector<Row>& table) {
    std::vector<Chain> chains;
    chains.reserve(table.size());
    for (const Row& row : table) chains.push_back({row, row, {}, {}});
    return chains;
  }
  // Carries out one plan, which must not change while its moves finish, nor afterwards. Returns the
  // number of mirrors that were copied.
  size_t Relocate() {
    std::vector<Chain> chains = Serving(rows);
    const Plan plan = PlanTable(disks, policy, chains, {});
    EXPECT_TRUE(plan.missing.ok()) << plan.missing;
    size_t copied = 0;
    for (size_t i = 0; i < rows.size(); ++i) {
      for (const DiskId disk : plan.rows[i]) copied += std::ranges::count(rows[i], disk) == 0;
      chains[i].wanted = plan.rows[i];
      if (i % 2 == 0) chains[i].serving = plan.rows[i];
    }
    rows = plan.rows;
    EXPECT_TRUE(PlanTable(disks, policy, chains, {}).rows == rows) << "halfway";
    EXPECT_TRUE(PlanTable(disks, policy, Serving(rows), {}).rows == rows) << "afterwards";
    return copied;
  }
  // How often each disk stands at one of these positions.
  Counts CountAt(std::initializer_list<size_t> positions) const {
    Counts counts(disks.size());
    for (const Row& row : rows) {
      for (const size_t position : positions) ++counts[row[position].value()];
    }
    return counts;
  }
  // In ascending order, of the disks that hold chains.
  static Counts Peers(const std::vector<Row>& table) {
    std::map<DiskId, std::set<DiskId>> met;
    for (const Row& row : table) {
      for (const DiskId disk : row) met[disk].insert(row.begin(), row.end());
    }
    Counts peers;
    for (const auto& [disk, others] : met) peers.push_back(others.size() - 1);
    std::ranges::sort(peers);
    return peers;
  }
  void ExpectAsGoodAsNew() const {
    const Counts peers = Peers(rows), fresh = Peers(NewTable(rows.size()));
    const size_t usable_percent =
        100 * 3 * rows.size() / (std::ranges::max(CountAt({0, 1, 2})) * disks.size());
    const size_t heads = std::ranges::max(CountAt({0})), tails = std::ranges::max(CountAt({2}));
    const double mean = static_cast<double>(rows.size()) / static_cast<double>(disks.size());
    std::cout << disks.size() << " disks, " << rows.size() << " chains: " << usable_percent
              << "% usable; fewest peers " << peers.front() << " (median of a new table "
              << fresh[fresh.size() / 2] << "); most heads " << heads << ", tails " << tails
              << " (mean " << mean << ")\n";
    EXPECT_GE(usable_percent, 90u);
    EXPECT_GE(2 * peers.front(), fresh[fresh.size() / 2]);
    EXPECT_LE(static_cast<double>(std::max(heads, tails)), 1.2 * mean + 1);
  }

  std::vector<Disk> disks;
  Policy policy;
  std::vector<Row> rows;
};

TEST_F(GrowthTest, FromThreeDisksStepByStep) {
  SetDisks(3, 24);
  rows = NewTable(4096);
  for (const size_t count : {6, 12, 24, 48, 120, 200}) {
    const size_t before = disks.size();
    SetDisks(count, 24);
    const size_t share_of_new_disks = 3 * rows.size() * (count - before) / count;
    EXPECT_LE(Relocate(), share_of_new_disks * 101 / 100);
    ExpectAsGoodAsNew();
  }
}

// As the relocator does it: a table is split to the size of a new one, and then planned.
TEST_F(GrowthTest, FromThreeDisksWithSplits) {
  SetDisks(3, 24);
  rows = NewTable(ChainsForTable(disks, policy, {}));
  ASSERT_EQ(rows.size(), 64u);
  for (const size_t count : {6, 12, 24, 48, 120, 200}) {
    SetDisks(count, 24);
    const std::vector<Row> parents = rows;
    while (rows.size() < ChainsForTable(disks, policy, {})) {
      rows.insert(rows.end(), parents.begin(), parents.end());
    }
    Relocate();
    ExpectAsGoodAsNew();
  }
}

TEST_F(GrowthTest, FromThreeDisksAtOnce) {
  for (const size_t count : {6, 12, 24, 48, 120, 200}) {
    SetDisks(count, 24);
    const uint32_t chains = ChainsForTable(disks, policy, {});
    SetDisks(3, 24);
    rows = NewTable(chains);
    SetDisks(count, 24);
    Relocate();
    ExpectAsGoodAsNew();
  }
}

TEST_F(GrowthTest, ThreeNodesGetMoreDisks) {
  SetDisks(3, 3);
  rows = NewTable(512);
  for (const size_t count : {6, 24, 48}) {
    SetDisks(count, 3);
    Relocate();
    ExpectAsGoodAsNew();
  }
}

TEST_F(GrowthTest, AMoveToOtherDisksGivesEachManyPeers) {
  SetDisks(3, 27);
  rows = NewTable(512);
  SetDisks(27, 27);
  for (size_t id = 0; id < 3; ++id) disks[id].stays = false;
  EXPECT_EQ(Relocate(), 3 * rows.size());
  EXPECT_GE(Peers(rows).front(), 12u);
  EXPECT_LE(std::ranges::max(CountAt({0})), 24u);
}

TEST_F(GrowthTest, ATableWithinTheMarginStaysDespiteFewPeersAndUnevenHeads) {
  SetDisks(6, 6);
  rows.assign(68, {DiskId(0), DiskId(1), DiskId(2)});
  rows.resize(128, {DiskId(3), DiskId(4), DiskId(5)});
  for (size_t i = 0; i < rows.size(); ++i) {
    if (i % 3 != 2) std::swap(rows[i][i % 3], rows[i][2]);
  }
  ASSERT_GT(std::ranges::max(CountAt({0})), 40u);
  EXPECT_EQ(PlanTable(disks, policy, Serving(rows), {}).rows, rows);
}

TEST_F(GrowthTest, NewNodesKeepChainsOnReactorsOfOneIndex) {
  const auto set_nodes = [&](size_t nodes) {
    SetDisks(4 * nodes, 1);
    for (Disk& disk : disks) {
      disk.node = NodeId(static_cast<uint16_t>(disk.id.value() / 4));
      disk.reactor = disk.id.value() % 4;
    }
  };
  const auto aligned = [&] {
    return std::ranges::count_if(rows, [](const Row& row) {
      return row[0].value() % 4 == row[1].value() % 4 && row[1].value() % 4 == row[2].value() % 4;
    });
  };
  set_nodes(3);
  rows = NewTable(512);
  std::map<DiskId, DiskReactor> reactors;
  for (const Disk& disk : disks) reactors[disk.id] = {disk.node, disk.reactor};
  AlignReactors(reactors, rows);
  const auto before = aligned();
  ASSERT_GE(before, 460);
  set_nodes(8);
  Relocate();
  EXPECT_GE(aligned(), before * 95 / 100);
}

// Log replay recomputes new tables. The digest is that of the released planner.
TEST_F(GrowthTest, NewTablesArePlacedAsReleased) {
  Random random(5);
  uint64_t digest = 0;
  for (int round = 0; round < 60; ++round) {
    const size_t count = 4 + random.Below(20);
    SetDisks(count, 3 + random.Below(5));
    std::map<DiskId, Load> elsewhere;
    for (Disk& disk : disks) {
      disk.size_bytes *= 1 + random.Below(4);
      elsewhere[disk.id].chains = static_cast<uint32_t>(random.Below(3));
    }
    policy.replication = 1 + static_cast<uint32_t>(random.Below(3));
    if (round % 3 == 0) policy.tail.disks.resize(count / 2);
    for (const auto& table :
         {FillTable(disks, policy, 64, elsewhere), FillEvenly(disks, policy, 128, elsewhere)}) {
      ASSERT_TRUE(table.ok()) << table.status();
      for (const Row& row : *table) {
        for (const DiskId disk : row) digest = digest * 1000003 + disk.value();
      }
    }
  }
  EXPECT_EQ(digest, 4287902023333776031u);
}

}  // namespace
}  // namespace storpool::placement
