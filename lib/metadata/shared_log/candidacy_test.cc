#include "lib/metadata/shared_log/candidacy.h"

#include <gtest/gtest.h>

#include <cstddef>

namespace storpool::shared_log {
namespace {

class CandidacyTest : public testing::Test {
 protected:
  bool RunsAfter(int seconds, bool is_vacant, env::LeadClaim claim, size_t daemons = 3) {
    now_ = now_ + Duration::Seconds(seconds);
    return candidacy_.Runs(
        now_, is_vacant, [daemons] { return daemons; }, [claim] { return claim; });
  }

  Instant now_;
  Candidacy candidacy_;
};

TEST_F(CandidacyTest, AWitnessLeadsOnlyAsTheOnlyDaemon) {
  EXPECT_FALSE(RunsAfter(1, /*is_vacant=*/true, env::LeadClaim::kNever, 2));
  EXPECT_TRUE(RunsAfter(1, /*is_vacant=*/true, env::LeadClaim::kNever, 1));
}

TEST_F(CandidacyTest, ALeaderIsDeposedAtMostEveryTenSeconds) {
  EXPECT_FALSE(RunsAfter(1, /*is_vacant=*/false, env::LeadClaim::kIfVacant));
  EXPECT_TRUE(RunsAfter(1, /*is_vacant=*/false, env::LeadClaim::kAtOnce));
  candidacy_.OnTaken(now_);
  EXPECT_FALSE(RunsAfter(8, /*is_vacant=*/false, env::LeadClaim::kAtOnce));
  EXPECT_TRUE(RunsAfter(1, /*is_vacant=*/true, env::LeadClaim::kAtOnce));
  EXPECT_TRUE(RunsAfter(1, /*is_vacant=*/false, env::LeadClaim::kAtOnce));
}

}  // namespace
}  // namespace storpool::shared_log
