#include "lib/metadata/leader/live/transfers.h"

#include <gtest/gtest.h>

#include <functional>
#include <vector>

namespace storpool::metadata {
namespace {

constexpr uint64_t kTerabyte = 1'000'000'000'000;
constexpr Duration kDay = Duration::Seconds(86400);

class TransfersTest : public testing::Test {
 protected:
  Transfer& Add(uint32_t source, uint32_t target, uint64_t left_bytes) {
    transfers.push_back({static_cast<uint32_t>(transfers.size()), source, target, source,
                         Transfer::kRebuild, true, true, 0, left_bytes});
    return transfers.back();
  }
  void Run(int seconds, const std::function<void(int)>& change = nullptr) {
    for (int second = 0; second < seconds; ++second) {
      now = now + Duration::Seconds(1);
      if (change) change(second);
      watch.Update(transfers, now);
    }
  }
  // Of the first transfer.
  void Report(uint64_t done_bytes, uint64_t of_bytes) {
    transfers[0].done_bytes = done_bytes;
    transfers[0].left_bytes = of_bytes - done_bytes;
  }
  size_t stalled() const { return watch.Stalled(now).size(); }
  TransferWatch::Schedule schedule() const {
    return watch.ScheduleFor(kDay, now).value_or(TransferWatch::Schedule());
  }

  std::vector<Transfer> transfers;
  TransferWatch watch;
  Instant now;
};

TEST_F(TransfersTest, SixteenTerabytesAreRebuiltWithinADay) {
  for (uint32_t chain = 0; chain < 64; ++chain) Add(1 + chain % 23, 24, kTerabyte / 4);
  // Two chains at a time, which lose 5 s of each minute to pauses.
  for (; !transfers.empty(); now = now + Duration::Seconds(60)) {
    ASSERT_LT(now - Instant(), kDay);
    for (size_t i = 0; i < transfers.size(); ++i) transfers[i].is_running = i < 2;
    watch.Update(transfers, now);
    const uint64_t copied_bytes = schedule().pace.bytes_per_second() * 55;
    for (Transfer& transfer : transfers) {
      if (transfer.is_running) transfer.left_bytes -= std::min(transfer.left_bytes, copied_bytes);
    }
    std::erase_if(transfers, [](const Transfer& transfer) { return transfer.left_bytes == 0; });
  }
  EXPECT_GT(now - Instant(), kDay * 3 / 4);
}

TEST_F(TransfersTest, SourcesShareHalfOfTheirTarget) {
  Add(1, 3, kTerabyte);
  Run(1);
  EXPECT_EQ(schedule().pace.busy_percent_max(), 50u);
  Add(2, 3, kTerabyte);
  Run(1);
  EXPECT_EQ(schedule().pace.busy_percent_max(), 25u);
}

TEST_F(TransfersTest, AMoveHasNoDeadlineButCanStall) {
  Add(1, 2, 1000).kind = Transfer::kRelocation;
  Run(30);
  EXPECT_FALSE(watch.ScheduleFor(kDay, now).has_value());
  EXPECT_EQ(stalled(), 0u);
  Run(1);
  EXPECT_EQ(stalled(), 1u);
  Report(1, 1000);
  Run(1);
  EXPECT_EQ(stalled(), 0u);
}

TEST_F(TransfersTest, OneThatNeverBeginsOrIsNeverPromotedIsStalled) {
  Add(1, 2, 0).is_reported = false;
  Add(3, 4, 0).done_bytes = 1000;
  Run(31);
  EXPECT_EQ(stalled(), 2u);
}

TEST_F(TransfersTest, StartingOverIsNoProgress) {
  Add(1, 2, 1000);
  // Short sessions, each of which happens to be seen at a later point than the one before.
  Run(42, [&](int second) {
    transfers[0].is_reported = second % 10 == 0;
    Report(second, 1000);
  });
  transfers[0].is_reported = true;
  EXPECT_EQ(stalled(), 1u);
  Run(20, [&](int second) { Report(second, 5000); });  // the chain has grown, and a session lasts
  EXPECT_EQ(stalled(), 0u);
}

TEST_F(TransfersTest, ShortSessionsThatCompleteChunksAreProgress) {
  Add(1, 2, kTerabyte);
  Run(100, [&](int second) {
    transfers[0].is_reported = second % 10 == 0;
    Report(static_cast<uint64_t>(second) << 22, kTerabyte);
  });
  EXPECT_EQ(stalled(), 0u);
}

TEST_F(TransfersTest, OneThatLingersOverItsLastBlocksIsStuckWhileOthersAdvance) {
  Add(1, 2, 1000);
  Add(1, 2, 4096);
  Add(1, 2, kTerabyte);
  Run(5, [&](int second) { Report(second, 1000); });
  EXPECT_FALSE(watch.IsStuck(0, 2));
  EXPECT_TRUE(watch.IsStuck(1, 2));
  EXPECT_FALSE(watch.IsStuck(2, 2));  // It waits for its turn.
}

TEST_F(TransfersTest, WaitingForATurnIsNoStall) {
  Add(1, 2, 1000);
  Add(1, 3, 1000);
  Add(4, 2, 1000);
  Add(5, 6, 1000).is_running = false;
  Add(7, 8, 1000);
  Run(100, [&](int second) { Report(second, 1000); });
  ASSERT_EQ(stalled(), 1u);
  EXPECT_EQ(watch.Stalled(now)[0].target, 8u);
}

}  // namespace
}  // namespace storpool::metadata
