// Buckets, means and percentiles.

#include "lib/base/latencies.h"

#include <gtest/gtest.h>

namespace storpool {
namespace {

TEST(Latencies, EachTimeIsInTheBucketThatEndsAfterIt) {
  for (size_t bucket = 0; bucket + 1 < Latencies::kBuckets; ++bucket) {
    Latencies latencies;
    latencies.Add(Latencies::EndOf(bucket) - Duration::Nanos(1));
    latencies.Add(Latencies::EndOf(bucket));
    EXPECT_EQ(latencies.counts[bucket], 1u) << bucket;
    EXPECT_EQ(latencies.counts[bucket + 1], 1u) << bucket;
  }
  EXPECT_EQ(Latencies::EndOf(0), Duration::Micros(8));
  EXPECT_EQ(Latencies::EndOf(Latencies::kBuckets - 2).millis(), 16777);
}

TEST(Latencies, TimesBeyondBothEndsCount) {
  Latencies latencies;
  latencies.Add(Duration::Seconds(-1));
  latencies.Add(Duration::Seconds(100000));
  EXPECT_EQ(latencies.counts.front(), 1u);
  EXPECT_EQ(latencies.counts.back(), 1u);
}

TEST(Latencies, PercentilesOfWhatCameSince) {
  Latencies latencies;
  EXPECT_EQ(latencies.Percentile(99), Duration());
  latencies.Add(Duration::Seconds(5));
  const Latencies earlier = latencies;
  for (int us = 1; us <= 1000; ++us) latencies.Add(Duration::Micros(us));
  const Latencies since = latencies.Since(earlier);
  EXPECT_EQ(since.Mean(), Duration::Nanos(500'500));
  EXPECT_NEAR(static_cast<double>(since.Percentile(50).nanos()), 500e3, 5e3);
  EXPECT_NEAR(static_cast<double>(since.Percentile(99).nanos()), 990e3, 30e3);
}

}  // namespace
}  // namespace storpool
