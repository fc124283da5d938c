// Each planted bug is found within the 200 seeds. The clusters are fresh, because aging would trip
// over most of the bugs before the checker that is under test had its turn.
#include <gtest/gtest.h>

#include <regex>

#include "tests/sim/canaries.h"
#include "tests/sim/child_run.h"

namespace storpool::sim {
namespace {

constexpr uint64_t kSeeds = 200;

class CanaryTest : public testing::TestWithParam<Canary> {};

TEST_P(CanaryTest, IsFound) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    const ChildReport report = RunInChild({.seed = seed,
                                           .features = kBasicFaults.With(GetParam().features),
                                           .seams = GetParam().seams});
    if (report.ok) continue;
    // Without flushes a disk may just not open any more: that is not yet the loss that must be
    // found.
    if (GetParam().name.starts_with("NoFlush") &&
        report.error.find("I8, healing") != std::string::npos)
      continue;
    // Without sites, half of the nodes are also ejected late: that is not yet a divided volume.
    if (GetParam().name.starts_with("Sites") &&
        report.error.find("has waited") != std::string::npos)
      continue;
    std::printf("%s is found by seed %llu: %s\n", GetParam().name.c_str(),
                static_cast<unsigned long long>(seed), report.error.c_str());
    const std::regex name("[ ,](" + GetParam().violated + ")[:,]");
    EXPECT_TRUE(std::regex_search(report.error, name)) << report.error;
    return;
  }
  FAIL() << GetParam().name << " survives " << kSeeds << " seeds";
}

INSTANTIATE_TEST_SUITE_P(All, CanaryTest, testing::ValuesIn(Canaries()),
                         [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace storpool::sim
