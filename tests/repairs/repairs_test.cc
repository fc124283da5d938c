// Every printed remedy leads out. REPAIR_SEEDS says how many histories are run; odd seeds are aged.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <string>

#include "tests/repairs/repair_run.h"

namespace storpool::sim {
namespace {

bool HasWord(const remedy::Remedy& remedy, const std::string& word) {
  return std::ranges::any_of(remedy.steps(), [&word](const RemedyStep& step) {
    return std::ranges::count(step.words(), word) > 0;
  });
}

// A planted bug can show in several ways, and one history must show it as `code`. Each history
// that fails with the bug must pass without it.
void ExpectCaught(const RepairOptions& options, absl::StatusCode code) {
  RepairOptions unspoiled = options;
  unspoiled.spoil = nullptr;
  for (uint64_t seed = 1; seed <= 60; ++seed) {
    const absl::Status status = RunRepairs(seed, options).status;
    if (status.ok()) continue;
    EXPECT_EQ(RunRepairs(seed, unspoiled).status, absl::OkStatus()) << "seed " << seed;
    if (status.code() == code) return;
  }
  ADD_FAILURE() << "no history ends with " << code;
}

void ExpectRepaired(uint64_t seed, bool is_aged) {
  const RepairResult result = RunRepairs(seed, {.is_aged = is_aged});
  EXPECT_EQ(result.status, absl::OkStatus())
      << "seed " << seed << (is_aged ? " aged\n" : "\n") << result.notes;
}

constexpr uint64_t kShares = 10;  // of the seeds, for sharding

class HistoriesTest : public testing::TestWithParam<uint64_t> {};

TEST_P(HistoriesTest, EachEndsHealthyAndProtected) {
  const char* const more = std::getenv("REPAIR_SEEDS");
  const uint64_t count = more == nullptr ? 20 : std::strtoull(more, nullptr, 10);
  for (uint64_t seed = 1 + GetParam(); seed <= count; seed += kShares)
    ExpectRepaired(seed, /*is_aged=*/seed % 2 == 1);
}
INSTANTIATE_TEST_SUITE_P(Seeds, HistoriesTest, testing::Range(uint64_t{0}, kShares));

TEST(RepairsTest, SeedsThatFoundABugPass) {
  for (const uint64_t seed : {
           1004,
           1015,   // A disk with large chains stayed full, however many drives were added.
           1067,   // After `cluster continue`, no finding replaced the lost witness.
           1122,   // A removal that needed another lost host did not count as blocked.
           1128,   // The loss of the quorum came after findings whose remedies it blocks.
           2118,   // A node kept a forgotten drive, and refused a new one with its id.
           3140,   // `cluster continue` waited for a locked disk, and did not say so.
           4194,   // A join gave up the last, older copy of a chain without `force`.
           10530,  // A resync whose source was down was blamed on its target.
           30004,  // `cluster continue` waited in silence for a node that had no drive left.
           30030,  // A move of lost ranges was said to be retried.
       }) {
    ExpectRepaired(seed, /*is_aged=*/false);
  }
  for (const uint64_t seed : {
           3049,   // A disk without any key kept a restore from ending.
           10427,  // So did two, of which the remedy released one.
           10727,  // A removal that needed the vote of a lost witness did not count as blocked.
           3097,   // The refusal of a join did not lead through the rotation, nor `secret-missed`
                   // out.
           40510,  // The refusal of `disk replace` had no typed step for an empty template.
           50887,  // `cluster continue` is refused until a locked drive is given up.
           60994,  // `secret-missed` stayed for a stopped node whose host had the secret.
       }) {
    ExpectRepaired(seed, /*is_aged=*/true);
  }
}

// Not every fault is possible in every layout.
TEST(RepairsTest, EachKindOfFaultIsRepairedBesideADeadDrive) {
  for (size_t kind = 0; kind < std::size(kFaultNames); ++kind) {
    RepairResult result;
    for (uint64_t seed = 1; seed <= 20 && !result.faults.contains(kFaultNames[kind]); ++seed) {
      result = RunRepairs(seed, {{static_cast<Fault>(kind), Fault::kDrive}});
      EXPECT_EQ(result.status, absl::OkStatus()) << "seed " << seed << "\n" << result.notes;
    }
    EXPECT_TRUE(result.faults.contains(kFaultNames[kind])) << kFaultNames[kind];
  }
}

// A site whose only node has lost its drive is not lost, so nobody may be told to remove it.
TEST(RepairsTest, AllCopiesMayBeLostAtOnce) {
  const RepairResult result = RunRepairs(14, {{Fault::kDrive, Fault::kDrive, Fault::kHost}});
  EXPECT_EQ(result.status, absl::OkStatus()) << result.notes;
}

// The rotation then waits for the lost host's replacement, which cannot join during a rotation.
TEST(RepairsTest, ACircularRemedyIsCaught) {
  const auto spoil = [](remedy::Remedy& remedy) {
    if (HasWord(remedy, "force") && remedy.text().contains("those that are down"))
      remedy = remedy::Make("first replace the lost host", {"storpoolctl cluster token"});
  };
  ExpectCaught({{Fault::kHost, Fault::kRotation}, spoil}, absl::StatusCode::kFailedPrecondition);
}

// A join in place of a lost host is forced, where the host's drives would have done.
TEST(RepairsTest, ANeedlessForceIsCaught) {
  const auto spoil = [](remedy::Remedy& remedy) {
    if (remedy.steps(0).action() == remedy::Do::SET_OPTION && HasWord(remedy, "disks"))
      remedy = remedy::Option("{}", {"force"});
  };
  ExpectCaught({{Fault::kDrive, Fault::kDrive, Fault::kHost}, spoil}, absl::StatusCode::kDataLoss);
}

}  // namespace
}  // namespace storpool::sim
