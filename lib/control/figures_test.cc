// Counts as messages, and back.

#include "lib/control/figures.h"

#include <gtest/gtest.h>

namespace storpool::control {
namespace {

TEST(Figures, CountsComeBack) {
  Traffic traffic;
  traffic.Add(/*is_read=*/true, 4096, Duration::Micros(100));
  traffic.Add(/*is_read=*/true, 4096, Duration::Seconds(100));
  const Traffic again = ToTraffic(ToMessage(traffic));
  EXPECT_EQ(again.reads.counts, traffic.reads.counts);
  EXPECT_EQ(again.writes.count(), 0u);
  EXPECT_EQ(RatesOf(again, Duration::Millis(500)).read_bytes_per_second(), 16384u);
}

TEST(Figures, BucketsThatAreNoneAreLeftOut) {
  LatencyCounts message;
  for (int i = 0; i < 1000; ++i) message.add_counts(1);
  message.set_first_bucket(Latencies::kBuckets - 2);
  EXPECT_EQ(ToLatencies(message).count(), 2u);
  message.set_first_bucket(UINT32_MAX);
  EXPECT_EQ(ToLatencies(message).count(), 0u);
}

}  // namespace
}  // namespace storpool::control
