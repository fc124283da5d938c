#include "lib/env/posix/polling.h"

#include <gtest/gtest.h>

namespace storpool::env {
namespace {

constexpr Duration kPollingWindow = Duration::Micros(200);
const Instant kPollingStart = Instant() + Duration::Seconds(10);

TEST(PollingTest, StopsUnderLightLoadAndResumesWithTheFirstQuickRequest) {
  Polling polling(kPollingWindow, /*needs_own_core=*/false);
  polling.OnWork(Duration::Millis(1));
  EXPECT_EQ(polling.WindowAt(kPollingStart), kPollingWindow);
  polling.OnWork(Duration::Millis(1));
  EXPECT_EQ(polling.WindowAt(kPollingStart), Duration());
  polling.OnWork(Duration::Micros(50));
  EXPECT_EQ(polling.WindowAt(kPollingStart), kPollingWindow);
}

TEST(PollingTest, PausesOnASharedCoreOnlyIfItNeedsItsOwn) {
  for (const bool needs_own_core : {true, false}) {
    Polling polling(kPollingWindow, needs_own_core);
    Instant now = kPollingStart;
    const auto lose = [&](Duration every) {
      for (int i = 0; i < 100; ++i) polling.OnRound(now = now + every, Duration::Micros(50));
    };
    lose(Duration::Millis(4));
    EXPECT_EQ(polling.WindowAt(now), kPollingWindow);
    lose(Duration::Micros(100));
    EXPECT_EQ(polling.WindowAt(now), needs_own_core ? Duration() : kPollingWindow);
    EXPECT_EQ(polling.WindowAt(now + Duration::Seconds(1)), kPollingWindow);
  }
}

}  // namespace
}  // namespace storpool::env
