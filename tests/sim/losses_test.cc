// What `status` and `whatIf` promise, and design 6.19: after cuts, a side that can serve does.
//
// CI runs a sample. LOSSES=all runs every small cut, 300 larger ones and 1,000 seeds, which begin
// at FIRST_SEED. ONLY=N runs that case or seed alone, with its log.
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <functional>
#include <string>
#include <vector>

#include "lib/sim/cut_cases.h"
#include "lib/sim/loss_run.h"

namespace storpool::sim {
namespace {

constexpr uint64_t kParts = 4;  // so that shards share the work

uint64_t NumberIn(const char* variable, uint64_t otherwise) {
  const char* text = std::getenv(variable);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

class LossesTest : public testing::TestWithParam<uint64_t> {
 protected:
  static bool is_verbose() { return std::getenv("ONLY") != nullptr; }
  // This part's share of `count` numbers from `first`, of which CI takes one in `sample`.
  static std::vector<uint64_t> Share(uint64_t first, uint64_t count, uint64_t sample) {
    if (is_verbose())
      return GetParam() == 0 ? std::vector{NumberIn("ONLY", 0)} : std::vector<uint64_t>();
    const uint64_t step = std::getenv("LOSSES") != nullptr ? 1 : sample;
    std::vector<uint64_t> numbers;
    for (uint64_t i = GetParam() * step; i < count; i += kParts * step)
      numbers.push_back(first + i);
    return numbers;
  }
  static void ExpectServed(const std::vector<uint64_t>& numbers,
                           const std::function<CutCase(uint64_t)>& case_of) {
    size_t able = 0;
    for (const uint64_t number : numbers) {
      const CutCase cut = case_of(number);
      const absl::StatusOr<bool> could = RunCutCase(cut, number, is_verbose());
      EXPECT_EQ(could.status(), absl::OkStatus()) << "case " << number << ": " << cut.ToString();
      able += could.value_or(true);
    }
    std::printf("some side could serve in %zu of %zu cases\n", able, numbers.size());
    EXPECT_GE(able * 3, numbers.size());
  }
};

TEST_P(LossesTest, ASideServesAfterSmallCuts) {
  const std::vector<CutCase> cases = SmallCutCases();
  ExpectServed(Share(0, cases.size(), 23), [&](uint64_t number) { return cases.at(number); });
}

TEST_P(LossesTest, ASideServesAfterLargeCuts) {
  ExpectServed(Share(NumberIn("FIRST_SEED", 1), 300, 25), DrawLargeCutCase);
}

TEST_P(LossesTest, LossesDoWhatWasSaid) {
  LossCounts all;
  const std::vector<uint64_t> seeds = Share(NumberIn("FIRST_SEED", 1), 1000, 50);
  for (const uint64_t seed : seeds) {
    const absl::StatusOr<LossCounts> counts = RunLosses(seed, {}, is_verbose());
    EXPECT_EQ(counts.status(), absl::OkStatus()) << "seed " << seed;
    if (!counts.ok()) continue;
    all.losses += counts->losses;
    all.promises += counts->promises;
    all.alarms += counts->alarms;
  }
  std::printf("%zu seeds: %llu losses, %llu promises, %llu alarms\n", seeds.size(),
              static_cast<unsigned long long>(all.losses),
              static_cast<unsigned long long>(all.promises),
              static_cast<unsigned long long>(all.alarms));
  EXPECT_GE(std::min(all.promises, all.alarms), seeds.size());
}

TEST(LossRegressionTest, SeedsThatFoundFaultsPass) {
  for (const uint64_t seed :
       {7010825, 7020212, 7020273, 8020372, 8020529, 8030045, 8030994, 9200027, 9200171})
    EXPECT_EQ(RunLosses(seed).status(), absl::OkStatus()) << "seed " << seed;
}

TEST(LossRegressionTest, AnOfferOfTheLeadIsNotTakenAmidAnEjection) {
  EXPECT_EQ(RunCutCase(DrawLargeCutCase(8030068), 8030068, /*verbose=*/false).status(),
            absl::OkStatus());
}

INSTANTIATE_TEST_SUITE_P(Parts, LossesTest, testing::Range<uint64_t>(0, kParts));

}  // namespace
}  // namespace storpool::sim
