#include "lib/client/volume/turns.h"

#include <gtest/gtest.h>

#include <deque>
#include <vector>

#include "lib/base/limits.h"
#include "lib/block/testing/test_io.h"
#include "lib/client/volume/request.h"
#include "lib/env/memory/manual_reactor.h"

namespace storpool::client {
namespace {

// Starts calls of one size, and remembers which are out.
class Taker final : public TurnTaker {
 public:
  Taker(Turns& turns, uint64_t size_bytes) : turns_(turns), size_bytes_(size_bytes) {}
  void Start(int calls) { Start(calls, size_bytes_); }
  void Start(int calls, uint64_t size_bytes) {
    for (int i = 0; i < calls; ++i) {
      block::TestIo* io = &ios_.emplace_back();
      io->op = block::BlockOp::kWrite;
      io->size_bytes = size_bytes;
      Call* call = &calls_.emplace_back();
      call->io = io;
      if (turns_.Ask(*this, call)) out.push_back(call);
    }
  }
  void EndOldest() {
    Call* call = out.front();
    out.erase(out.begin());
    turns_.Done(*this, *call);
  }
  std::vector<Call*> out;

 private:
  void OnTurn(Call* call) override { out.push_back(call); }

  Turns& turns_;
  const uint64_t size_bytes_;
  std::deque<block::TestIo> ios_;
  std::deque<Call> calls_;
};

TEST(TurnsTest, WhatThereIsRoomForNeverWaits) {
  env::ManualReactor reactor;
  Turns turns(reactor);
  Taker a(turns, 4096);
  a.Start(kClientRequestsOutMax);
  EXPECT_EQ(a.out.size(), kClientRequestsOutMax);
  EXPECT_FALSE(a.waits());
  a.Start(1);
  EXPECT_TRUE(a.waits());
  a.EndOldest();
  EXPECT_FALSE(a.waits());
}

TEST(TurnsTest, AVolumeThatIsStuckStopsNoOther) {
  env::ManualReactor reactor;
  Turns turns(reactor);
  Taker stuck(turns, 1 << 20), other(turns, 4096);
  stuck.Start(5000);
  other.Start(kVolumeRequestsOut);
  EXPECT_EQ(other.out.size(), kVolumeRequestsOut);
  for (int i = 0; i < 1000; ++i) {
    other.Start(1);
    other.EndOldest();
  }
  EXPECT_EQ(other.out.size(), kVolumeRequestsOut);
}

TEST(TurnsTest, RoomIsSharedByBytesInTurn) {
  env::ManualReactor reactor;
  Turns turns(reactor);
  Taker small(turns, 64 << 10), big(turns, 1 << 20), late(turns, 64 << 10);
  big.Start(5000);
  small.Start(50000);
  late.Start(50000);
  std::vector<uint64_t> ended(3);
  // Each round every request that is out ends: the room is given anew.
  for (int round = 0; round < 50; ++round) {
    size_t k = 0;
    for (Taker* taker : {&big, &small, &late}) {
      for (size_t left = taker->out.size(); left > 0; --left, ++ended[k]) taker->EndOldest();
      ++k;
    }
  }
  const auto mib = [](uint64_t requests, uint64_t size_kib) { return requests * size_kib / 1024; };
  const uint64_t want = mib(ended[0], 1024);
  EXPECT_GT(want, 500u);
  for (size_t k : {1, 2}) {
    EXPECT_GT(mib(ended[k], 64), want * 8 / 10) << k;
    EXPECT_LT(mib(ended[k], 64), want * 12 / 10) << k;
  }
}

TEST(TurnsTest, WhatIsTakenBackHasNoTurn) {
  env::ManualReactor reactor;
  Turns turns(reactor);
  Taker a(turns, 1 << 20);
  a.Start(100);
  size_t waiting = 0;
  while (turns.TakeBack(a) != nullptr) ++waiting;
  EXPECT_EQ(waiting + a.out.size(), 100u);
  EXPECT_GT(waiting, 0u);
  while (!a.out.empty()) a.EndOldest();
  EXPECT_FALSE(a.waits());
}

class PacingTest : public testing::Test {
 protected:
  env::ManualReactor reactor_;
  Turns turns_{reactor_};
  Taker small_{turns_, 4096}, large_{turns_, 1 << 20};
};

// The parameter is the milliseconds in which the connection carries 1 MiB, in order.
class PacedConnectionTest : public PacingTest, public testing::WithParamInterface<int> {};
INSTANTIATE_TEST_SUITE_P(FastAndSlow, PacedConnectionTest, testing::Values(1, 3, 10));

TEST_P(PacedConnectionTest, ASmallCallFindsOneLargeCallAhead) {
  large_.Start(16);
  for (int call = 0; call < 50; ++call) {
    small_.Start(1);
    ASSERT_FALSE(small_.waits());
    const size_t ahead = large_.out.size();
    ASSERT_GE(ahead, 1u);
    ASSERT_LE(ahead, call < 5 ? 16u : 1u) << call;
    for (size_t i = 0; i < ahead; ++i) {
      reactor_.AdvanceBy(Duration::Millis(GetParam()));
      large_.EndOldest();
      large_.Start(1);
    }
    small_.EndOldest();
  }
}

TEST_F(PacingTest, UnansweredCallsStopCounting) {
  small_.Start(1);
  large_.Start(16);
  for (size_t out = 1; out <= 12; ++out) {
    EXPECT_EQ(large_.out.size(), out);
    reactor_.AdvanceBy(Turns::kPacedFor);
  }
}

TEST_F(PacingTest, RelaxesWhenSmallCallsAreFastAgain) {
  small_.Start(1);
  large_.Start(16);
  reactor_.AdvanceBy(Turns::kPacedFor - Duration::Millis(1));
  small_.EndOldest();
  reactor_.AdvanceBy(Turns::kPacedFor);
  EXPECT_EQ(large_.out.size(), 1u);
  small_.Start(1);
  small_.EndOldest();
  EXPECT_EQ(large_.out.size(), 2u);
}

TEST_F(PacingTest, EndsWhenTheSmallCallsDo) {
  small_.Start(1);
  reactor_.AdvanceBy(Turns::kProtectedFor);
  large_.Start(16);
  EXPECT_FALSE(large_.waits());
}

TEST_F(PacingTest, OnlyTheSmallCallsOfOtherVolumesCount) {
  large_.Start(2, 4096);
  large_.Start(16);
  EXPECT_FALSE(large_.waits());
  small_.Start(1);
  large_.Start(2, 4096);
  large_.Start(1);
  EXPECT_TRUE(large_.waits());
}

TEST_F(PacingTest, APacedVolumeDelaysNoOther) {
  small_.Start(1);
  large_.Start(16);
  small_.Start(4 * kVolumeRequestsOut);
  EXPECT_FALSE(small_.waits());
}

}  // namespace
}  // namespace storpool::client
