// Rows of tables whose disks are in sites.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/placement/even.h"
#include "lib/placement/plan.h"
#include "lib/placement/policy.h"

namespace storpool::placement {
namespace {

class SitesTest : public testing::Test {
 protected:
  // One node with one disk for each letter, which names its site.
  void Make(const std::string& sites, uint32_t replication) {
    disks_.clear();
    Group all{"all", {}};
    for (const char site : sites) {
      const auto id = static_cast<uint16_t>(disks_.size());
      disks_.push_back({DiskId(id), NodeId(id), "", uint64_t{1} << 40});
      disks_.back().site = std::string(1, site);
      all.disks.push_back(DiskId(id));
    }
    policy_ = {replication, all, all, all};
    FitToSites(disks_, policy_);
  }
  std::string SitesOf(const Row& row) const {
    std::string sites;
    for (const DiskId id : row) sites += disks_[id.value()].site;
    return sites;
  }
  std::set<std::string> Patterns(const std::vector<Row>& rows) const {
    std::set<std::string> patterns;
    for (const Row& row : rows) patterns.insert(SitesOf(row));
    return patterns;
  }
  std::vector<Row> Fill() const { return FillEvenly(disks_, policy_, 120, {}).value(); }
  Plan Replan(const std::vector<Row>& rows) const {
    std::vector<Chain> chains;
    for (const Row& row : rows) {
      Chain& chain = chains.emplace_back();
      chain.wanted = row;
      for (const DiskId id : row) {
        (disks_[id.value()].stays ? chain.serving : chain.partial).push_back(id);
      }
    }
    return PlanTable(disks_, policy_, chains, {});
  }

  std::vector<Disk> disks_;
  Policy policy_;
};

TEST_F(SitesTest, TwoSitesShareTheCopiesEvenlyAndHoldOneEndEach) {
  Make("aabb", 3);
  const std::vector<Row> rows = Fill();
  std::map<DiskId, int> chains, heads, tails;
  for (const Row& row : rows) {
    EXPECT_NE(SitesOf(row).front(), SitesOf(row).back());
    for (const DiskId id : row) ++chains[id];
    ++heads[row.front()];
    ++tails[row.back()];
  }
  for (const Disk& disk : disks_) {
    EXPECT_NEAR(chains[disk.id], 90, 5);
    EXPECT_NEAR(heads[disk.id], 30, 5);
    EXPECT_NEAR(tails[disk.id], 30, 5);
  }
  EXPECT_EQ(Replan(rows).rows, rows);
}

TEST_F(SitesTest, EachRowUsesAsManySitesAsItCan) {
  for (const char* sites : {"aaaab", "aaaabc", "abcd", "aabbcc"}) {
    for (const uint32_t replication : {1, 2, 3}) {
      Make(sites, replication);
      const std::string letters = sites;
      const size_t wanted =
          std::min<size_t>(replication, std::set(letters.begin(), letters.end()).size());
      for (const std::string& row : Patterns(Fill())) {
        EXPECT_EQ(std::set(row.begin(), row.end()).size(), wanted) << sites << ": " << row;
      }
    }
  }
}

TEST_F(SitesTest, GroupsLimitTheSites) {
  Make("aabc", 3);
  policy_.head.disks = policy_.tail.disks = {DiskId(0), DiskId(1)};
  FitToSites(disks_, policy_);
  EXPECT_EQ(Patterns(Fill()), (std::set<std::string>{"aba", "aca"}));
}

TEST_F(SitesTest, RacksOfOneNameInTwoSitesAreTwo) {
  Make("ab", 2);
  for (Disk& disk : disks_) disk.fault_set = "r1";
  EXPECT_EQ(Patterns(Fill()), (std::set<std::string>{"ab", "ba"}));
}

TEST_F(SitesTest, NamingSitesMovesOnlyTheChainsWithinOne) {
  Make("aaaaaa", 3);
  const std::vector<Row> before = Fill();
  Make("aaabbb", 3);
  const Plan plan = Replan(before);
  ASSERT_EQ(plan.missing, absl::OkStatus());
  int within_one = 0, moved = 0;
  for (size_t i = 0; i < before.size(); ++i) {
    within_one += SitesOf(before[i]) == "aaa" || SitesOf(before[i]) == "bbb";
    for (const DiskId id : plan.rows[i]) moved += std::ranges::count(before[i], id) == 0;
    EXPECT_NE(SitesOf(plan.rows[i]).front(), SitesOf(plan.rows[i]).back());
  }
  EXPECT_GT(within_one, 0);
  EXPECT_EQ(moved, within_one);
}

TEST_F(SitesTest, WhileASiteIsLostEachChainKeepsOnePlaceThere) {
  Make("aaabb", 3);
  const std::vector<Row> before = Fill();
  for (Disk& disk : disks_) disk.stays = disk.takes = disk.site == "a";
  const Plan plan = Replan(before);
  EXPECT_FALSE(plan.missing.ok());
  EXPECT_EQ(Patterns(plan.rows), (std::set<std::string>{"aab", "baa"}));
  EXPECT_EQ(Replan(plan.rows).rows, plan.rows);
}

}  // namespace
}  // namespace storpool::placement
