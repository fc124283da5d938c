// The seeds that once found something (regressions.txt), one test case each.
#include <gtest/gtest.h>

#include <algorithm>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "tests/sim/child_run.h"

namespace storpool::sim {
namespace {

constexpr size_t kNewestSeeds = 4;

// The newest first. Empty for the other tests of this program, which do not have the file.
std::vector<std::string> RecordedSeeds() {
  std::ifstream file("tests/sim/regressions.txt");
  std::vector<std::string> lines;
  for (std::string line; std::getline(file, line);) {
    if (!line.empty() && line[0] != '#') lines.push_back(line);
  }
  std::ranges::reverse(lines);
  return lines;
}

TEST(RecordedSeedsTest, TheFileIsFound) { EXPECT_GT(RecordedSeeds().size(), kNewestSeeds); }

class RegressionsTest : public testing::TestWithParam<std::string> {};
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(RegressionsTest);

TEST_P(RegressionsTest, Passes) {
  RunOptions options{.seams = {}};
  std::string names;
  ASSERT_TRUE(std::istringstream(GetParam()) >> options.seed >> names);
  options.features = Features().With(Features::Parse(names).value());
  const ChildReport report = RunInChild(options);
  EXPECT_TRUE(report.ok) << report.details << report.error
                         << "\nreplay it with: " << ReplayCommand(options);
}

// "Newest" or "Older", then the seed: BUILD.bazel selects by these names.
INSTANTIATE_TEST_SUITE_P(Seeds, RegressionsTest, testing::ValuesIn(RecordedSeeds()),
                         [](const testing::TestParamInfo<std::string>& one) {
                           return (one.index < kNewestSeeds ? "Newest" : "Older") +
                                  one.param.substr(0, one.param.find(' '));
                         });

}  // namespace
}  // namespace storpool::sim
