// Random histories of backups. BACKUP_SEEDS=A..B chooses the seeds; a single one, A..A, prints
// what happens.
#include <gmock/gmock.h>

#include <cstdio>
#include <cstdlib>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "tests/sim/backup_run.h"

namespace storpool::sim {
namespace {

TEST(BackupSeedsTest, NoRuleIsViolated) {
  const char* const text = std::getenv("BACKUP_SEEDS");
  const std::pair<std::string, std::string> range = absl::StrSplit(text ? text : "1..6", "..");
  uint64_t first = 0, last = 0;
  ASSERT_TRUE(absl::SimpleAtoi(range.first, &first) && absl::SimpleAtoi(range.second, &last));
  std::map<std::string, int> seeds_with;
  std::vector<std::string> failures;  // Reported last: after a failure each site prints its log.
  for (uint64_t seed = first; seed <= last; ++seed) {
    BackupRun run(seed, BackupBug::kNone, /*is_verbose=*/first == last);
    const std::string violation = run.Run();
    std::printf("seed %s: %s\n", absl::StrCat(seed).c_str(),
                absl::StrJoin(run.work(), ", ", absl::PairFormatter(" ")).c_str());
    std::fflush(stdout);
    if (!violation.empty()) failures.push_back(absl::StrCat("seed ", seed, ": ", violation));
    if (!violation.empty()) std::printf("FAILED %s\n", failures.back().c_str());
    for (const auto& [kind, count] : run.work()) seeds_with[kind] += count > 0 ? 1 : 0;
  }
  std::printf("seeds with %s\n", absl::StrJoin(seeds_with, ", ", absl::PairFormatter(" ")).c_str());
  EXPECT_THAT(failures, testing::IsEmpty());
}

struct PlantedBug {
  const char* name;
  BackupBug bug;
  const char* violation;
  uint64_t first_seed;  // which has found it
};

class BackupCanaryTest : public testing::TestWithParam<PlantedBug> {};

TEST_P(BackupCanaryTest, IsFound) {
  constexpr uint64_t kSeedsTried = 100;
  const PlantedBug& planted = GetParam();
  for (uint64_t seed = planted.first_seed; seed < planted.first_seed + kSeedsTried; ++seed) {
    const std::string violation = BackupRun(seed, planted.bug).Run();
    if (violation.find(planted.violation) == std::string::npos) continue;
    std::printf("seed %s: %s\n", absl::StrCat(seed).c_str(), violation.c_str());
    return;
  }
  ADD_FAILURE() << "no seed finds it";
}

INSTANTIATE_TEST_SUITE_P(
    Bugs, BackupCanaryTest,
    testing::Values(
        PlantedBug{"damage_deletes", BackupBug::kForgetsDamagedBackups, "which retention keeps", 7},
        PlantedBug{"holds_ignored", BackupBug::kIgnoresHolds, "which is needed", 2},
        PlantedBug{"restore_ignored", BackupBug::kIgnoresRestores, "before it is confirmed", 3},
        PlantedBug{"copy_ignored", BackupBug::kIgnoresOtherWriters, "two copies of the cluster",
                   24},
        PlantedBug{"order_by_time", BackupBug::kOrdersByTime, "but the newest good backup is", 30}),
    [](const auto& param) { return param.param.name; });

}  // namespace
}  // namespace storpool::sim
