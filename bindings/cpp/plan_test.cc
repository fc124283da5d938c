// Plans without a cluster.
#include <gtest/gtest.h>
#include <storpool/plan.h>

#include <algorithm>
#include <sstream>
#include <vector>

namespace storpool::inline v1 {
namespace {

using namespace literals;

std::vector<Disk> Nodes(uint32_t count) {
  std::vector<Disk> disks(count);
  for (uint32_t n = 1; n <= count; ++n) disks[n - 1] = {100 * n + 1, n, 3_TiB};
  return disks;
}

TEST(PlanTest, ASpareNodeTakesOverTheLostCopies) {
  const Plan plan = Plan::Create(Nodes(4), {.replication = 3}).value();
  EXPECT_EQ(plan.capacity(), 4_TiB);
  EXPECT_TRUE(std::ranges::none_of(plan.chains(), &ReplicationChain::degraded));
  const Plan after = plan.WithoutNode(2).value();
  EXPECT_EQ(after.capacity(), 3_TiB);
  EXPECT_EQ(after.obstacle(), "");
  EXPECT_EQ(std::ranges::count_if(after.chains(), &ReplicationChain::degraded),
            std::ssize(plan.chains()) * 3 / 4);
  EXPECT_NE(after.WithoutNode(3)->obstacle(), "");
}

TEST(PlanTest, FaultSetsKeepTheDataThroughTheLossOfARack) {
  std::vector<Disk> disks = Nodes(4);
  const auto loses_data = [&disks](uint32_t first, uint32_t second) {
    const auto plan =
        Plan::Create(disks, {.replication = 2})->WithoutNode(first)->WithoutNode(second);
    return std::ranges::any_of(plan->chains(), &ReplicationChain::down);
  };
  EXPECT_TRUE(loses_data(1, 2));
  disks[0].fault_set = disks[1].fault_set = "rack";
  EXPECT_FALSE(loses_data(1, 2));
}

TEST(PlanTest, TheSmallestGroupLimitsAHybrid) {
  std::vector<Disk> disks = Nodes(3);
  disks[2].capacity = 1_TiB;
  const Plan plan = Plan::Create(disks, {.place_all = "hdd", .place_tail = "ssd"},
                                 {{"hdd", {101, 201}}, {"ssd", {301}}})
                        .value();
  EXPECT_EQ(plan.capacity(), 1_TiB);
  for (const ReplicationChain& chain : plan.chains()) EXPECT_EQ(chain.disks.back(), 301u);
}

TEST(PlanTest, ALostNodeThatNothingReplacesStillLimitsTheCapacity) {
  std::vector<Disk> disks = Nodes(2);
  disks[1].capacity = 1_TiB;
  EXPECT_EQ(Plan::Create(disks, {.replication = 2})->WithoutNode(2)->capacity(), 1_TiB);
}

TEST(PlanTest, RefusesBadInput) {
  using enum ErrorCode;
  EXPECT_EQ(Plan::Create(Nodes(2), {}).error().code(), kNoSpace);
  EXPECT_EQ(Plan::Create(Nodes(3), {}, {{"default", {}}}).error().code(), kNoSpace);
  EXPECT_EQ(Plan::Create({}, {}).error().code(), kInvalidArgument);
  EXPECT_EQ(Plan::Create({{1, 1, DiskCapacity(1_MiB)}}, {}).error().code(), kInvalidArgument);
  EXPECT_EQ(Plan::Create({{1, 1, 1_TiB}, {1, 2, 1_TiB}}, {}).error().code(), kInvalidArgument);
  EXPECT_EQ(Plan::Create(Nodes(4), {.replication = 4}).error().code(), kInvalidArgument);
  EXPECT_EQ(Plan::Create(Nodes(3), {.place_tail = "ssd"}).error().code(), kNotFound);
  EXPECT_EQ(Plan::Create(Nodes(3), {}, {{"ssd", {7}}}).error().code(), kNotFound);
  EXPECT_EQ(Plan::Create(Nodes(3), {})->WithoutNode(9).error().code(), kNotFound);
  EXPECT_EQ(Plan::Create({{1, 1, 1}}, {.replication = 1})->WithoutNode(1)->capacity(), 0u);
}

TEST(PlanTest, PrintsAChain) {
  EXPECT_EQ((std::ostringstream() << ReplicationChain{{1, 2, 3}, {1, 3}}).str(), "1 -> (2) -> 3");
}

}  // namespace
}  // namespace storpool::inline v1
