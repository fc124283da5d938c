#include "lib/block/blank_check.h"

#include <gtest/gtest.h>

#include "lib/block/testing/fault_device.h"
#include "lib/block/testing/memory_block_device.h"
#include "lib/block/testing/test_io.h"
#include "lib/env/memory/manual_reactor.h"

namespace storpool::block {
namespace {

constexpr uint64_t kBytes = (uint64_t{1} << 30) + 512;

absl::StatusOr<bool> Check(env::ManualReactor& reactor, const std::shared_ptr<BlockDevice>& device,
                           bool is_wanted = true) {
  absl::StatusOr<bool> blank = absl::InternalError("no answer");
  CheckBlank(
      device, [is_wanted] { return is_wanted; },
      [&](absl::StatusOr<bool> found) { blank = std::move(found); });
  reactor.RunUntilIdle();
  EXPECT_EQ(device.use_count(), 1);
  return blank;
}

TEST(BlankCheckTest, OneSectorAnywhereIsData) {
  for (const uint64_t at : {uint64_t{0}, uint64_t{17} << 20, kBytes - 512}) {
    env::ManualReactor reactor;
    const std::shared_ptr<BlockDevice> device(
        new MemoryBlockDevice(reactor, {.size_bytes = kBytes}));
    EXPECT_TRUE(Check(reactor, device).value());
    TestIo write;
    device->Start(PrepareWrite(&write, device->pool(), at, 512, 1));
    reactor.RunUntilIdle();
    EXPECT_FALSE(Check(reactor, device).value()) << at;
  }
}

TEST(BlankCheckTest, WhatWasNotSeenWholeIsNotBlank) {
  env::ManualReactor reactor;
  MemoryBlockDevice empty(reactor, {.size_bytes = kBytes});
  const std::shared_ptr<BlockDevice> device =
      std::make_shared<FaultDevice>(reactor, empty, [](const BlockIo& io) {
        return io.offset_bytes == 512 << 20 ? absl::DataLossError("damaged") : absl::OkStatus();
      });
  EXPECT_TRUE(absl::IsDataLoss(Check(reactor, device).status()));
  const std::shared_ptr<BlockDevice> intact(new MemoryBlockDevice(reactor, {.size_bytes = kBytes}));
  EXPECT_TRUE(absl::IsCancelled(Check(reactor, intact, false).status()));
}

}  // namespace
}  // namespace storpool::block
