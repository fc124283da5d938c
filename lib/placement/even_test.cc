#include "lib/placement/even.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "lib/base/limits.h"
#include "lib/base/random.h"
#include "lib/placement/locate.h"
#include "lib/placement/plan.h"

namespace storpool::placement {
namespace {

constexpr uint64_t kTib = uint64_t{1} << 40;

// One group of equal disks, dealt out to the nodes in turn.
struct Site {
  Site(uint16_t count, uint16_t nodes, uint32_t replication = 3) {
    policy.replication = replication;
    for (uint16_t i = 0; i < count; ++i) Add(i % nodes, 16 * kTib);
  }
  void Add(uint16_t node, uint64_t size_bytes) {
    const DiskId id(static_cast<uint16_t>(disks.size()));
    disks.push_back({id, NodeId(node), "", size_bytes});
    for (Group* group : {&policy.head, &policy.all, &policy.tail}) group->disks.push_back(id);
  }
  uint32_t Chains() const { return ChainsForTable(disks, policy, load); }
  // The next table.
  std::vector<Row> Fill() {
    const absl::StatusOr<std::vector<Row>> rows = FillEvenly(disks, policy, Chains(), load);
    EXPECT_TRUE(rows.ok()) << rows.status();
    for (const Row& row : *rows) {
      for (DiskId id : row) ++load[id].chains;
      ++load[row.back()].tails;
    }
    return *rows;
  }
  // By disk: how often it stands at one of these positions.
  std::vector<uint32_t> Count(const std::vector<Row>& rows, size_t first, size_t end) const {
    std::vector<uint32_t> count(disks.size());
    for (const Row& row : rows) {
      for (size_t i = first; i < end; ++i) ++count[row[i].value()];
    }
    return count;
  }

  std::vector<Disk> disks;
  Policy policy;
  std::map<DiskId, Load> load;
};

bool IsEven(const std::vector<uint32_t>& count) {
  const auto [least, most] = std::ranges::minmax(count);
  return least > 0 && most * 100 <= least * 105;
}

std::vector<Chain> AtRest(const std::vector<Row>& rows) {
  std::vector<Chain> chains;
  chains.reserve(rows.size());
  for (const Row& row : rows) chains.push_back({row, row, {}, {}});
  return chains;
}

TEST(ChainsForTable, AreNoMoreThanEvennessNeeds) {
  const std::map<uint16_t, uint32_t> expected = {{0, 64},     {3, 64},     {4, 64},
                                                 {6, 128},    {24, 512},   {64, 512},
                                                 {190, 4096}, {240, 8192}, {4096, 32768}};
  for (const auto& [disks, chains] : expected) EXPECT_EQ(Site(disks, 64).Chains(), chains) << disks;
}

TEST(ChainsForTable, AreFewerOnDisksThatHaveManyButStillUseAllRoom) {
  Site site(240, 10);
  for (const uint32_t chains : {8192u, 8192u, 4096u, 2048u, 2048u}) {
    const std::vector<Row> rows = site.Fill();
    EXPECT_EQ(rows.size(), chains);
    EXPECT_TRUE(IsEven(site.Count(rows, 0, 3))) << chains;
  }
}

TEST(FillEvenly, EqualDisksGetEqualChainsHeadsAndTails) {
  for (const uint32_t replication : {1, 2, 3}) {
    for (uint16_t count = 3; count <= 260; count += count < 40 ? 1 : 11) {
      for (const uint16_t nodes : {3, 4, 7, 64}) {
        // No node has more than its share of a row.
        if ((count + nodes - 1) / nodes * replication > count) continue;
        Site site(count, nodes, replication);
        const std::vector<Row> rows = site.Fill();
        SCOPED_TRACE(testing::Message() << count << " on " << nodes << " x" << replication);
        EXPECT_TRUE(IsEven(site.Count(rows, 0, replication)));
        EXPECT_TRUE(IsEven(site.Count(rows, 0, 1)));
        EXPECT_TRUE(IsEven(site.Count(rows, replication - 1, replication)));
      }
    }
  }
}

TEST(FillEvenly, ADiskSharesItsChainsWithManyOthers) {
  Site site(240, 10);
  std::map<DiskId, std::set<DiskId>> others;
  for (const Row& row : site.Fill()) {
    for (DiskId id : row) others[id].insert(row.begin(), row.end());
  }
  for (const auto& [id, theirs] : others) EXPECT_GT(theirs.size(), 100u) << id.value();
}

TEST(FillEvenly, LargerDisksGetMoreOfEverything) {
  Site site(12, 6);
  for (uint16_t node = 0; node < 6; ++node) site.Add(node, 32 * kTib);
  const std::vector<Row> rows = site.Fill();
  for (size_t position = 0; position < 3; ++position) {
    std::vector<uint32_t> count = site.Count(rows, position, position + 1);
    for (size_t i = 0; i < count.size(); ++i) {
      EXPECT_NEAR(count[i], rows.size() * (i < 12 ? 1 : 2) / 24.0, 1) << i;
    }
  }
}

TEST(FillEvenly, KeepsTheRulesWithAnyGroupsAndLeavesTheRelocatorNothingToDo) {
  Random random(1);
  int filled = 0;
  for (int round = 0; round < 200; ++round) {
    Site site(0, 1, static_cast<uint32_t>(1 + random.Next() % 3));
    for (uint64_t i = 3 + random.Next() % 12; i > 0; --i) {
      site.Add(static_cast<uint16_t>(random.Next() % 5), (1 + random.Next() % 4) * kTib);
      if (site.disks.back().node.value() < 2) site.disks.back().fault_set = "rack";
    }
    for (Group* group : {&site.policy.head, &site.policy.all, &site.policy.tail}) {
      std::erase_if(group->disks, [&](DiskId) { return random.Next() % 3 == 0; });
    }
    const auto rows = FillEvenly(site.disks, site.policy, site.Chains(), {});
    ASSERT_EQ(rows.status(), PlanTable(site.disks, site.policy, {Chain()}, {}).missing) << round;
    if (!rows.ok()) continue;
    ++filled;
    const Plan plan = PlanTable(site.disks, site.policy, AtRest(*rows), {});
    EXPECT_EQ(plan.rows, *rows) << round;
    for (const Row& row : *rows) {
      std::set<std::string> domains;
      for (size_t i = 0; i < row.size(); ++i) {
        ASSERT_TRUE(domains.insert(DomainOf(site.disks[row[i].value()])).second) << round;
        ASSERT_EQ(std::ranges::count(GroupOf(site.policy, PartAt(i, row.size())).disks, row[i]), 1);
      }
    }
  }
  EXPECT_GT(filled, 100);
}

// Logs are replayed: other rows would be another state.
TEST(FillEvenly, NeverChanges) {
  Site site(22, 5);
  site.Add(5, 4 * kTib);
  uint64_t hash = 0;
  for (int table = 0; table < 2; ++table) {
    for (const Row& row : site.Fill()) {
      for (DiskId id : row) hash = HashLineage(LineageId(hash + id.value()));
    }
  }
  EXPECT_EQ(hash, 11838365254460538215u);
}

TEST(PlanTable, GivesANewNodeItsShareOfALargeTable) {
  Site site(240, 10);
  const std::vector<Row> rows = site.Fill();
  for (int i = 0; i < 24; ++i) site.Add(10, 16 * kTib);
  const Plan plan = PlanTable(site.disks, site.policy, AtRest(rows), {});
  const auto [least, most] = std::ranges::minmax(site.Count(plan.rows, 0, 3));
  EXPECT_LE(most * 8, (least + 1) * 9);
}

}  // namespace
}  // namespace storpool::placement
