#include "lib/placement/align.h"

#include <algorithm>
#include <utility>

#include "gtest/gtest.h"
#include "lib/placement/even.h"
#include "lib/placement/plan.h"

namespace storpool::placement {
namespace {

// Twelve disks on each node.
struct Table {
  explicit Table(const std::vector<uint32_t>& reactors_of_nodes) {
    policy.replication = 3;
    for (size_t i = 0; i < reactors_of_nodes.size() * 12; ++i) {
      Disk& disk = disks.emplace_back();
      disk.id = DiskId(static_cast<uint16_t>(i));
      disk.node = NodeId(static_cast<uint16_t>(i / 12));
      disk.size_bytes = uint64_t{1} << 40;
      places[disk.id] = {disk.node, static_cast<uint32_t>(i % 12 % reactors_of_nodes[i / 12])};
      policy.all.disks.push_back(disk.id);
    }
    policy.head = policy.tail = policy.all;
    before = after = *FillEvenly(disks, policy, 256, {});
    AlignReactors(places, after);
  }

  std::vector<Disk> disks;
  Policy policy;
  std::map<DiskId, DiskReactor> places;
  std::vector<Row> before, after;
};

// Released logs are replayed through it.
TEST(AlignTest, ChangesNothingWithOneReactor) {
  const Table table({1, 1, 1, 1});
  EXPECT_EQ(table.after, table.before);
}

TEST(AlignTest, NineOfTenChainsStayOnOneReactorIndex) {
  for (const size_t nodes : {3, 5}) {
    const Table table(std::vector<uint32_t>(nodes, 4));
    const auto aligned = std::ranges::count_if(table.after, [&](const Row& row) {
      const auto reactor = [&](DiskId disk) { return table.places.at(disk).reactor; };
      return std::ranges::count(row, reactor(row[0]), reactor) == 3;
    });
    EXPECT_GE(aligned, 256 * 9 / 10) << nodes;
  }
}

TEST(AlignTest, KeepsNodesAndLoadsAndCausesNoRebalance) {
  const Table table({4, 1, 3, 6});
  ASSERT_NE(table.after, table.before);
  std::map<std::pair<DiskId, size_t>, int> before, after;
  std::vector<Chain> chains;
  for (size_t i = 0; i < table.after.size(); ++i) {
    for (size_t at = 0; at < 3; ++at) {
      ++before[{table.before[i][at], at}];
      ++after[{table.after[i][at], at}];
      EXPECT_EQ(table.places.at(table.after[i][at]).node,
                table.places.at(table.before[i][at]).node);
    }
    chains.push_back({table.after[i], table.after[i], {}, {}});
  }
  EXPECT_EQ(after, before);
  EXPECT_EQ(PlanTable(table.disks, table.policy, chains, {}).rows, table.after);
}

TEST(AlignTest, LeavesChainsWithTwoMirrorsOnOneNode) {
  const std::vector<Row> before = {{DiskId(1), DiskId(2)}, {DiskId(2), DiskId(1)}};
  std::vector<Row> rows = before;
  AlignReactors({{DiskId(1), {NodeId(1), 0}}, {DiskId(2), {NodeId(1), 1}}}, rows);
  EXPECT_EQ(rows, before);
}

}  // namespace
}  // namespace storpool::placement
