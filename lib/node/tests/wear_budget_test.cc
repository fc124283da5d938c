#include "lib/node/wear_budget.h"

#include "gtest/gtest.h"

namespace storpool::node {
namespace {

constexpr uint64_t kSize = 1'000'000'000'000;
constexpr Duration kHour = Duration::Seconds(3600);

uint64_t SpendAll(WearBudget& budget) {
  uint64_t bytes = 0;
  while (budget.prepaid_bytes() > 0 || budget.Prepay()) {
    bytes += budget.prepaid_bytes();
    budget.Spend(budget.prepaid_bytes());
  }
  return bytes;
}

TEST(WearBudgetTest, ItStartsWithTwoDriveWritesAndSavesNoMore) {
  WearBudget budget(kSize, 0);
  budget.Earn(kHour * 1000, 10);
  EXPECT_EQ(budget.left_bytes(), 2 * kSize);
  EXPECT_EQ(SpendAll(budget), 2 * kSize);
  EXPECT_TRUE(budget.is_spent());
}

TEST(WearBudgetTest, OnceSpentItWorksAgainAfterTwoAndAHalfHoursAndIsFullAfterTwentyDays) {
  WearBudget budget(kSize, 2 * kSize);
  budget.Earn(kHour * 2, 10);
  EXPECT_TRUE(budget.is_spent());
  budget.Earn(kHour / 2, 10);
  EXPECT_FALSE(budget.is_spent());
  for (int hour = 3; hour < 20 * 24; ++hour) budget.Earn(kHour, 10);
  EXPECT_LT(budget.left_bytes(), 2 * kSize);
  budget.Earn(kHour, 10);
  EXPECT_EQ(budget.left_bytes(), 2 * kSize);
}

TEST(WearBudgetTest, ACrashLosesWhatWasPrepaidAndACleanStopNothing) {
  WearBudget budget(kSize, 0);
  ASSERT_TRUE(budget.Prepay());
  budget.Spend(1000);
  EXPECT_EQ(budget.left_bytes(), 2 * kSize - 1000);
  EXPECT_EQ(WearBudget(kSize, budget.debt_bytes()).left_bytes(), 2 * kSize - kSize / 100);
  budget.Refund();
  EXPECT_EQ(WearBudget(kSize, budget.debt_bytes()).left_bytes(), 2 * kSize - 1000);
}

TEST(WearBudgetTest, WhatAStepCostsBeyondTheBudgetIsEarnedBackFirst) {
  WearBudget budget(kSize, 2 * kSize - kSize / 100);
  ASSERT_TRUE(budget.Prepay());
  budget.Spend(kSize / 100 + kSize / 10);
  budget.Earn(kHour * 24, 10);
  EXPECT_TRUE(budget.is_spent());
  budget.Earn(kHour * 24, 10);
  EXPECT_NEAR(static_cast<double>(budget.left_bytes()), kSize / 10.0, 10);
}

}  // namespace
}  // namespace storpool::node
