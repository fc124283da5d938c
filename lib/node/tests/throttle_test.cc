// How fast steps in the background follow each other, and who goes first.

#include "lib/node/throttle.h"

#include <gtest/gtest.h>

#include <vector>

#include "lib/env/memory/manual_reactor.h"
#include "lib/node/scan_queue.h"

namespace storpool::node {
namespace {

constexpr uint64_t kMib = 1u << 20;
constexpr DiskId kDisk(1);

class ThrottleTest : public testing::Test {
 protected:
  // Of a disk that takes a millisecond for any step.
  uint64_t MibInASecond(bool is_last_copy = false, uint64_t cleaned_a_step = 0) {
    uint64_t done_bytes = 0;
    for (int ms = 0; ms < 1000; ++ms, reactor.AdvanceBy(Duration::Millis(1))) {
      if (has_clients) throttle.OnClient(reactor.Now());
      if (throttle.WaitOf(kDisk) > Duration()) continue;
      const uint64_t size_bytes = kMib / 8;
      done_bytes += size_bytes;
      throttle.Charge(kDisk,
                      {reactor.Now(), size_bytes, is_last_copy, cleaned_bytes += cleaned_a_step});
    }
    return done_bytes / kMib;
  }

  env::ManualReactor reactor;
  Throttle throttle{reactor};
  PaceOrder order;
  bool has_clients = false;
  uint64_t cleaned_bytes = 0;
};

TEST_F(ThrottleTest, OnlyClientsSlowItDown) {
  EXPECT_EQ(MibInASecond(), 125u);
  has_clients = true;
  EXPECT_EQ(MibInASecond(), 16u);
  EXPECT_EQ(MibInASecond(false, /*cleaned_a_step=*/kMib), 8u);
}

TEST_F(ThrottleTest, AHoldEndsByItselfAndPaceAndLimitStay) {
  order.set_clients_are_active(true);
  order.set_bytes_per_second(4 * kMib);
  order.set_limit_bytes_per_second(50 * kMib);
  throttle.OnOrder(order);
  EXPECT_EQ(MibInASecond(), 4u);
  EXPECT_NEAR(MibInASecond(/*is_last_copy=*/true), 16, 1);
  order.set_hold(true);
  throttle.OnOrder(order);
  EXPECT_EQ(MibInASecond(/*is_last_copy=*/true), 0u);
  reactor.AdvanceBy(Throttle::kOrderLasts);
  EXPECT_EQ(MibInASecond(), 50u);
  has_clients = true;
  EXPECT_EQ(MibInASecond(), 4u);
}

TEST_F(ThrottleTest, TheLimitCapsALastCopyToo) {
  has_clients = true;
  order.set_limit_bytes_per_second(2 * kMib);
  throttle.OnOrder(order);
  EXPECT_EQ(MibInASecond(/*is_last_copy=*/true), 2u);
}

TEST_F(ThrottleTest, TheChainWithTheFewestCopiesGoesFirst) {
  order.set_limit_bytes_per_second(kMib);
  throttle.OnOrder(order);
  ScanQueue queue(reactor, throttle, [] { return uint64_t{0}; });
  std::vector<size_t> begun;
  for (const size_t copies : {3, 3, 2, 1})
    queue.Add(kDisk, copies, [&, copies] { begun.push_back(copies); });
  for (size_t ended = 1; ended <= 4; ++ended) {
    EXPECT_TRUE(queue.IsBusy(kDisk));
    throttle.Charge(kDisk, {reactor.Now(), kMib});
    queue.OnEnded(kDisk);
    reactor.AdvanceBy(Duration::Millis(990));
    EXPECT_EQ(begun.size(), ended);
    reactor.AdvanceBy(Duration::Millis(10));
  }
  EXPECT_EQ(begun, (std::vector<size_t>{3, 1, 2, 3}));
  EXPECT_FALSE(queue.IsBusy(kDisk));
}

TEST_F(ThrottleTest, ARebuildGetsItsMinimumWithinItsShareAndTheLimit) {
  // A drive that reads 100 MiB/s.
  const auto mib_per_second = [&](DiskId disk, bool is_copy) {
    throttle.OnOrder(order);
    int steps = 0;
    for (const Instant end = reactor.Now() + Duration::Seconds(2); reactor.Now() < end; ++steps) {
      const Instant began = reactor.Now();
      reactor.AdvanceBy(Duration::Millis(10));
      throttle.Charge(disk, {.began = began, .size_bytes = kMib, .is_copy = is_copy});
      while (throttle.WaitOf(disk) > Duration()) reactor.AdvanceBy(throttle.WaitOf(disk));
    }
    return steps / 2;
  };
  order.set_clients_are_active(true);
  order.set_bytes_per_second(2 * kMib);
  RebuildPace& rebuild = *order.mutable_rebuild();
  rebuild.add_source_disks(kDisk.value());
  rebuild.set_bytes_per_second(20 * kMib);
  rebuild.set_busy_percent_max(50);
  EXPECT_EQ(mib_per_second(kDisk, /*is_copy=*/true), 20);
  EXPECT_EQ(mib_per_second(kDisk, /*is_copy=*/false), 2);
  EXPECT_EQ(mib_per_second(DiskId(2), /*is_copy=*/true), 2);
  rebuild.set_bytes_per_second(90 * kMib);
  EXPECT_EQ(mib_per_second(kDisk, /*is_copy=*/true), 50);
  order.set_limit_bytes_per_second(10 * kMib);
  EXPECT_EQ(mib_per_second(kDisk, /*is_copy=*/true), 10);
}

}  // namespace
}  // namespace storpool::node
