// Seeds with the features and faults that they draw, in ten groups. Each group goes on until every
// feature has done its work, since a run in which nothing happened proves nothing.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <vector>

#include "tests/sim/child_run.h"
#include "tests/sim/work_table.h"

namespace storpool::sim {
namespace {

constexpr uint64_t kGroups = 10;
const uint64_t kSeedsPerGroupMin = IsLongTest() ? 20 : 5;
constexpr uint64_t kSeedsPerGroupMax = 100;

// What must happen in each group, besides the work of the features.
struct Event {
  const char* name;
  Features needs;
  uint64_t (*count)(const RunCounts&);
};

using Counts = const RunCounts&;
const Event kEvents[] = {
    {"failovers", {}, [](Counts c) { return c.epochs_opened / 3; }},
    {"entries voided", {}, [](Counts c) { return c.entries_voided; }},
    {"bytes resynced", {}, [](Counts c) { return c.resync_bytes; }},
    {"lease waits", {}, [](Counts c) { return c.lease_waits; }},
    {"health checked", {}, [](Counts c) { return c.health.missing_copies; }},
    {"snapshots read again", {Feature::kSnapshots}, [](Counts c) { return c.snapshots.repeated; }},
    {"snapshots deleted in a resync",
     {Feature::kSnapshots},
     [](Counts c) { return c.snapshots.deleted_in_resync; }},
    {"clones promoted", {Feature::kClones}, [](Counts c) { return c.clones.promoted; }},
    {"snapshots of clones", {Feature::kClones}, [](Counts c) { return c.clones.snapshots; }},
    {"clones reverted", {Feature::kClones}, [](Counts c) { return c.clones.reverted; }},
    {"clones moved", {Feature::kClones}, [](Counts c) { return c.clones.moved; }},
    {"clones deleted", {Feature::kClones}, [](Counts c) { return c.clones.deleted; }},
    {"clones frozen", {Feature::kClones}, [](Counts c) { return c.clones.frozen; }},
};

RunCounts RunSeed(const RunOptions& options) {
  const ChildReport report = RunInChild(options);
  std::printf("seed %llu: %s\n", static_cast<unsigned long long>(options.seed),
              ToString(report.counts).c_str());
  EXPECT_TRUE(report.ok) << report.details << report.error
                         << "\nreplay it with: " << ReplayCommand(options);
  EXPECT_GE(report.counts.operations, 2000u) << "seed " << options.seed;
  return report.counts;
}

class SeedsTest : public testing::TestWithParam<uint64_t> {};

TEST_P(SeedsTest, NothingIsLostAndEverythingIsExercised) {
  WorkTable table;
  std::vector<Event> missing(std::begin(kEvents), std::end(kEvents));
  for (uint64_t i = 0; i < kSeedsPerGroupMax && !HasFailure(); ++i) {
    const RunOptions options{.seed = GetParam() * kSeedsPerGroupMax + i + 1, .seams = {}};
    const auto may_cause = [&](const Event& event) { return options.features.HasAll(event.needs); };
    const bool is_useful =
        options.features.HasAny(table.Idle()) || std::ranges::any_of(missing, may_cause);
    if (i >= kSeedsPerGroupMin && !is_useful) continue;
    const RunCounts counts = RunSeed(options);
    table.Add(options.features, counts.work);
    std::erase_if(missing, [&](const Event& event) { return event.count(counts) > 0; });
  }
  std::printf("%s", table.ToString().c_str());
  EXPECT_EQ(table.Idle().ToString(), "");
  for (const Event& event : missing) ADD_FAILURE() << "never happened: " << event.name;
}

INSTANTIATE_TEST_SUITE_P(Groups, SeedsTest, testing::Range<uint64_t>(0, kGroups));

}  // namespace
}  // namespace storpool::sim
