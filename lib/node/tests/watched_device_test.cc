#include "lib/node/watched_device.h"

#include <algorithm>
#include <array>
#include <deque>
#include <vector>

#include "absl/strings/match.h"
#include "gtest/gtest.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/env/memory/virtual_clock.h"

namespace storpool::node {
namespace {

using Op = env::DeviceIo::Op;

// Answers when it is told to.
class HeldDevice final : public env::Device {
 public:
  const env::DeviceInfo& info() const override { return info_; }
  Counters counters() const override { return {}; }
  void Queue(env::DeviceIo* io) override { held.push_back(io); }
  void Answer(Op op, const absl::Status& status = absl::OkStatus()) {
    const auto io = std::ranges::find(held, op, &env::DeviceIo::op);
    ASSERT_NE(io, held.end());
    env::DeviceIo* found = *io;
    held.erase(io);
    found->OnDone(status);
  }
  std::vector<env::DeviceIo*> held;

 private:
  env::DeviceInfo info_{.size_bytes = 1 << 20};
};

struct Io final : env::DeviceIo {
  explicit Io(Op what) {
    op = what;
    slices = {&slice, 1};
  }
  void OnDone(const absl::Status& s) override {
    status = s;
    ++done;
  }
  alignas(512) std::array<uint8_t, 512> memory = {};
  env::IoSlice slice{memory.data(), memory.size()};
  absl::Status status;
  int done = 0;
};

class WatchedDeviceTest : public testing::Test {
 protected:
  void Pass(int64_t ms) {
    const Instant end = clock_.Now() + Duration::Millis(ms);
    while (clock_.Now() < end) {
      reactor_.AdvanceBy(Duration::Millis(50));
      reactor_.RunUntilIdle();
    }
  }

  env::VirtualClock clock_;
  env::ManualReactor reactor_{&clock_};
  HeldDevice device_;
  std::vector<absl::Status> silent_;
  BadRanges bad_;
  WatchedDevice watched_{device_, reactor_, bad_,
                         [this](const absl::Status& why) { silent_.push_back(why); }};
};

TEST_F(WatchedDeviceTest, ASlowDeviceThatAnswersIsWaitedFor) {
  std::deque<Io> writes;
  for (int i = 0; i < 20; ++i) writes.emplace_back(Op::kWrite);
  for (Io& io : writes) watched_.Queue(&io);
  for (Io& io : writes) {
    Pass(4000);
    device_.Answer(Op::kWrite);
    EXPECT_TRUE(io.done == 1 && io.status.ok());
  }
  Pass(60'000);
  EXPECT_TRUE(silent_.empty());
}

TEST_F(WatchedDeviceTest, WritesThatHangAreNoticedThoughReadsAreAnswered) {
  Io write(Op::kWrite);
  watched_.Queue(&write);
  for (int i = 0; i < 100 && silent_.empty(); ++i) {
    Io read(Op::kRead);
    watched_.Queue(&read);
    device_.Answer(Op::kRead);
    Pass(100);
  }
  ASSERT_EQ(silent_.size(), 1u);
  EXPECT_TRUE(absl::StrContains(silent_[0].message(), "a write for 5 s")) << silent_[0];
}

// Its memory may still be read by the drive: the caller gets it back when that has ended.
TEST_F(WatchedDeviceTest, WhatIsOutStaysOutUntilItEnds) {
  Io write(Op::kWrite);
  watched_.Queue(&write);
  Pass(6000);
  ASSERT_EQ(silent_.size(), 1u);
  EXPECT_EQ(write.done, 0);
  EXPECT_TRUE(watched_.hangs());
  Io later(Op::kRead);
  watched_.Queue(&later);
  EXPECT_EQ(later.done, 0) << "never from within Queue";
  Pass(50);
  EXPECT_TRUE(later.done == 1 && absl::IsUnavailable(later.status)) << later.status;
  EXPECT_EQ(device_.held.size(), 1u) << "nothing new reaches it";
  device_.Answer(Op::kWrite);
  EXPECT_TRUE(write.done == 1 && write.status.ok());
  EXPECT_FALSE(watched_.hangs());
  Pass(60'000);
  EXPECT_EQ(silent_.size(), 1u);
}

TEST_F(WatchedDeviceTest, AProcessThatStoodStillBlamesNoDrive) {
  Io write(Op::kWrite);
  watched_.Queue(&write);
  clock_.AdvanceTo(clock_.Now() + Duration::Seconds(60));
  reactor_.RunUntilIdle();
  EXPECT_TRUE(silent_.empty());
  device_.Answer(Op::kWrite);
}

// Neither a deep queue nor a large request makes a drive slow.
TEST_F(WatchedDeviceTest, ThePaceIsThatOfTheDrive) {
  std::deque<Io> writes;
  for (int i = 0; i < 10; ++i) writes.emplace_back(Op::kWrite);
  for (Io& io : writes) watched_.Queue(&io);
  EXPECT_EQ(watched_.TakePaces().write, Duration()) << "it is not known before one has ended";
  for (int i = 0; i < 10; ++i) {
    Pass(50);
    device_.Answer(Op::kWrite);
  }
  Pass(5000);  // at rest
  const WatchedDevice::Paces paces = watched_.TakePaces();
  EXPECT_EQ(paces.write, Duration::Millis(50));
  EXPECT_EQ(paces.read, Duration());
  Io read(Op::kRead);
  std::vector<uint8_t> memory(1 << 20);
  read.slice = {memory.data(), memory.size()};
  watched_.Queue(&read);
  Pass(500);
  device_.Answer(Op::kRead);
  EXPECT_EQ(watched_.TakePaces().read, Duration::Millis(100));
  EXPECT_EQ(watched_.TakePaces().read, Duration());
}

TEST_F(WatchedDeviceTest, OneThatIsSlowIsTestedWithReads) {
  const auto test = [this](int64_t ms) {
    watched_.Test();
    Pass(ms);
    EXPECT_TRUE(watched_.hangs());
    device_.Answer(Op::kRead);
    EXPECT_FALSE(watched_.hangs());
    return watched_.passes();
  };
  watched_.Test();
  EXPECT_TRUE(device_.held.empty()) << "it is not out";
  watched_.GiveUp(absl::UnavailableError("slow"), Duration::Millis(100));
  ASSERT_EQ(silent_.size(), 1u);
  EXPECT_FALSE(watched_.passes());
  EXPECT_FALSE(test(150));
  EXPECT_TRUE(test(100));
  EXPECT_FALSE(test(150));
}

TEST_F(WatchedDeviceTest, SlowWritesAreTestedWithWritesOutsideTheStore) {
  watched_.GiveUp(absl::UnavailableError("slow"), Duration::Millis(100), DriveProbe::Test::kWrites);
  for (const int64_t ms : {150, 50}) {
    watched_.Test();
    ASSERT_EQ(device_.held.size(), 1u);
    EXPECT_TRUE(device_.held[0]->durable);
    EXPECT_EQ(device_.held[0]->offset_bytes, 60u << 10);
    Pass(ms);
    device_.Answer(Op::kWrite);
    EXPECT_EQ(watched_.passes(), ms < 100);
  }
}

TEST_F(WatchedDeviceTest, ASlowNodeIsTestedByItsTimers) {
  watched_.GiveUp(absl::UnavailableError("slow"), Duration::Millis(8), DriveProbe::Test::kNodeLag);
  watched_.Test();
  for (const int64_t stall_ms : {100, 1}) {
    for (int64_t ms = 0; ms < 500; ms += stall_ms) {
      clock_.AdvanceTo(clock_.Now() + Duration::Millis(stall_ms));
      reactor_.RunUntilIdle();
    }
    watched_.Test();
    EXPECT_EQ(watched_.passes(), stall_ms == 1);
  }
}

TEST_F(WatchedDeviceTest, ALateMediaErrorIsNarrowedDownToItsSector) {
  Io read(Op::kRead);
  std::vector<uint8_t> memory(1536);
  read.slice = {memory.data(), memory.size()};
  watched_.Queue(&read);
  Pass(7000);
  ASSERT_EQ(silent_.size(), 1u);
  device_.Answer(Op::kRead, absl::DataLossError("bad"));
  EXPECT_FALSE(watched_.passes());
  watched_.Test();
  device_.Answer(Op::kRead);
  Pass(7000);
  device_.Answer(Op::kRead, absl::DataLossError("bad"));
  device_.Answer(Op::kRead);
  EXPECT_TRUE(watched_.passes() && !watched_.hangs());
  for (const uint64_t at : {0, 512, 1024}) {
    EXPECT_EQ(bad_.FailedWithin({at, at + 512}, Duration::Seconds(1), clock_.Now()), at == 512);
  }
}

TEST_F(WatchedDeviceTest, ASlowBadSectorIsNotReadAgainUntilItIsWrittenOrTimeHasPassed) {
  watched_.set_last_copies([] { return WatchedDevice::LastCopies::kSome; });
  const auto reaches_drive = [this](int64_t ms) {
    Io read(Op::kRead);
    watched_.Queue(&read);
    Pass(ms);
    const bool reached = !device_.held.empty();
    if (reached) device_.Answer(Op::kRead, absl::DataLossError("bad"));
    EXPECT_TRUE(absl::IsDataLoss(read.status));
    return reached;
  };
  EXPECT_TRUE(reaches_drive(50));
  EXPECT_TRUE(reaches_drive(7000)) << "a fast error is not remembered";
  EXPECT_FALSE(reaches_drive(60'000));
  EXPECT_TRUE(reaches_drive(7000));
  Io write(Op::kWrite);
  watched_.Queue(&write);
  device_.Answer(Op::kWrite);
  EXPECT_TRUE(reaches_drive(50));
  EXPECT_TRUE(silent_.empty());
  EXPECT_TRUE(reaches_drive(8000));
  EXPECT_EQ(silent_.size(), 1u) << "chains with other mirrors wait no longer";
}

TEST_F(WatchedDeviceTest, ADiscardMayTakeLong) {
  Io discard(Op::kDiscard);
  watched_.Queue(&discard);
  Pass(60'000);
  EXPECT_TRUE(silent_.empty());
  device_.Answer(Op::kDiscard);
  EXPECT_EQ(discard.done, 1);
}

}  // namespace
}  // namespace storpool::node
