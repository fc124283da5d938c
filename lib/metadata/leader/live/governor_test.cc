// The governor against clients whose latency depends on its pace.

#include "lib/metadata/leader/live/governor.h"

#include <gtest/gtest.h>

#include <functional>

namespace storpool::metadata {
namespace {

constexpr uint64_t kMib = 1u << 20;

class GovernorTest : public testing::Test {
 protected:
  // Reads stay as they are; each `mib_per_quiet` of pace add to writes what they take without work.
  void Run(int seconds, bool has_work) {
    for (int i = 0; i < seconds; ++i) {
      now = now + Duration::Seconds(1);
      const uint64_t used =
          has_work && !governor.holds() ? std::min(governor.pace(), disk_bytes) : 0;
      holds += governor.holds();
      seconds_over_cliff += used > cliff_bytes;
      const Duration usual = used > cliff_bytes ? quiet * 5 : quiet;
      Traffic traffic;
      for (int n = 0; n < 1000; ++n) {
        traffic.Add(/*is_read=*/true, 4096, Duration::Millis(50));
        traffic.Add(/*is_read=*/false, 4096,
                    usual + quiet * static_cast<int64_t>(used / kMib) / mib_per_quiet);
      }
      governor.Heard(traffic, now);
      governor.Tick(has_work, used, now);
    }
  }

  Governor governor;
  Instant now;
  Duration quiet = Duration::Micros(500);
  int64_t mib_per_quiet = 400;
  uint64_t disk_bytes = UINT64_MAX;
  uint64_t cliff_bytes = UINT64_MAX;  // a higher pace makes writes five times as long
  int holds = 0;
  int seconds_over_cliff = 0;
};

TEST_F(GovernorTest, ThePaceIsWhatClientsCanSpare) {
  Run(3, false);
  Run(20, true);
  EXPECT_GE(governor.pace(), 70 * kMib);
  EXPECT_LE(governor.pace(), 200 * kMib);
  mib_per_quiet = 40;
  Run(10, true);
  EXPECT_LE(governor.pace(), 24 * kMib);
  EXPECT_LE(governor.latency_percent(), 150u);
  EXPECT_EQ(holds, 0);
}

TEST_F(GovernorTest, FewSecondsAreSpentAboveWhatClientsBear) {
  cliff_bytes = 40 * kMib;
  Run(3, false);
  Run(50, true);
  EXPECT_GE(seconds_over_cliff, 1);
  EXPECT_LE(seconds_over_cliff, 8);
}

TEST_F(GovernorTest, AGapBetweenTwoChainsIsNotTheEndOfWork) {
  Run(3, false);
  Run(20, true);
  Run(2, false);
  EXPECT_GE(governor.pace(), 70 * kMib);
  Run(5, false);
  EXPECT_EQ(governor.pace(), Governor::kPaceFirst);
}

TEST_F(GovernorTest, WorkNeverStops) {
  mib_per_quiet = 1;
  Run(3, false);
  Run(100, true);
  EXPECT_EQ(governor.pace(), Governor::kPaceMin);
  EXPECT_LE(holds, 20);
}

TEST_F(GovernorTest, ClientsThatAskForMoreAreNotBlamedOnTheWork) {
  Run(3, false);
  Run(20, true);
  quiet = quiet * 10;
  Run(30, true);
  EXPECT_EQ(holds, 2);
  EXPECT_GE(governor.pace(), 70 * kMib);
}

TEST_F(GovernorTest, ClientsThatAskForLessAreNoticedToo) {
  Run(3, false);
  quiet = quiet / 10;
  Run(80, true);
  EXPECT_LE(governor.pace(), 200 * kMib);
}

TEST_F(GovernorTest, WithoutAFigureItMeasuresFirst) {
  Run(20, true);
  EXPECT_EQ(holds, 2);
  EXPECT_LE(governor.pace(), 200 * kMib);
}

TEST_F(GovernorTest, APaceThatIsNotUsedDoesNotRise) {
  disk_bytes = 20 * kMib;
  Run(3, false);
  Run(30, true);
  EXPECT_LE(governor.pace(), 60 * kMib);
}

TEST_F(GovernorTest, LoadIsJudgedByLatencyWithoutWork) {
  const auto run = [&](int seconds, bool has_work, int requests, int64_t latency_ms) {
    for (int second = 0; second < seconds; ++second) {
      now = now + Duration::Seconds(1);
      Traffic traffic;
      for (int i = 0; i < requests; ++i) traffic.Add(true, 4096, Duration::Millis(latency_ms));
      governor.Heard(traffic, now);
      governor.Tick(has_work, 0, now);
      holds += governor.holds();
    }
  };
  governor.set_rebuild_rate(UINT64_MAX);
  run(10, false, 200, 1);
  run(20, true, 200, 4);
  EXPECT_TRUE(governor.IsLoadLight(4));
  run(1, true, 1000, 4);
  EXPECT_FALSE(governor.IsLoadLight(4));
  run(20, false, 1000, 1);
  run(20, true, 200, 5);  // a client at queue depth 1 that the work slows down
  EXPECT_FALSE(governor.IsLoadLight(4));
  EXPECT_TRUE(governor.IsLoadLight(24));
  EXPECT_EQ(holds, 0);
  run(5, true, 100, 1);  // It has ended, and a lighter one is left.
  EXPECT_TRUE(governor.IsLoadLight(4));
  EXPECT_EQ(holds, 3);
  run(30, false, 1000, 1);
  run(2, false, 200, 1);  // Load becomes light just before work begins.
  run(6, true, 200, 1);
  EXPECT_TRUE(governor.IsLoadLight(4));
}

}  // namespace
}  // namespace storpool::metadata
