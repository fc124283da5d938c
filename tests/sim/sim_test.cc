// A quiet run, and the seeds that once found something (regressions.txt).
#include <gtest/gtest.h>

#include <deque>
#include <fstream>
#include <sstream>

#include "tests/sim/child_run.h"

namespace storpool::sim {
namespace {

constexpr size_t kNewestSeeds = 4;

TEST(SimTest, NothingGoesWrongWithoutFaults) {
  const RunOptions options{
      .seed = 1, .features = {}, .load_time = Duration::Seconds(5), .seams = {}};
  const ChildReport report = RunInChild(options);
  EXPECT_TRUE(report.ok) << report.details << report.error;
  EXPECT_GT(report.counts.operations, 1000u);
  EXPECT_EQ(report.counts.epochs_opened, 1u);
  EXPECT_EQ(report.counts.entries_voided, 0u);
}

TEST(SimTest, SeedsThatFoundSomethingPass) {
  std::ifstream file("tests/sim/regressions.txt");
  ASSERT_TRUE(file.is_open());
  std::deque<std::string> lines;
  for (std::string line; std::getline(file, line);) {
    if (!line.empty() && line[0] != '#') lines.push_back(line);
    if (lines.size() > kNewestSeeds && !IsLongTest()) lines.pop_front();
  }
  ASSERT_GE(lines.size(), kNewestSeeds);
  for (const std::string& line : lines) {
    RunOptions options{.seams = {}};
    std::string names;
    ASSERT_TRUE(std::istringstream(line) >> options.seed >> names) << line;
    options.features = Features().With(Features::Parse(names).value());
    const ChildReport report = RunInChild(options);
    EXPECT_TRUE(report.ok) << report.details << report.error
                           << "\nreplay it with: " << ReplayCommand(options);
  }
}

}  // namespace
}  // namespace storpool::sim
