// A run without faults.
#include <gtest/gtest.h>

#include "tests/sim/child_run.h"

namespace storpool::sim {
namespace {

TEST(SimTest, NothingGoesWrongWithoutFaults) {
  const RunOptions options{
      .seed = 1, .features = {}, .load_time = Duration::Seconds(5), .seams = {}};
  const ChildReport report = RunInChild(options);
  EXPECT_TRUE(report.ok) << report.details << report.error;
  EXPECT_GT(report.counts.operations, 1000u);
  EXPECT_EQ(report.counts.epochs_opened, 1u);
  EXPECT_EQ(report.counts.entries_voided, 0u);
}

}  // namespace
}  // namespace storpool::sim
