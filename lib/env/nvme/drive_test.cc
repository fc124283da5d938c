// A real drive, named by the variable OVERWRITE_DISK, whose sector at 2 MiB cannot be read. It is
// overwritten. tests/kernel/nvme_in_guest.py has one.

#include <gtest/gtest.h>

#include <cstdlib>
#include <string>

#include "lib/env/nvme/any_disk.h"
#include "lib/env/nvme/testing/one_io.h"

namespace storpool::env::nvme {
namespace {

using Op = DeviceIo::Op;
constexpr uint64_t kMib = 1 << 20;

class DriveTest : public testing::Test {
 protected:
  void SetUp() override {
    const char* named = std::getenv("OVERWRITE_DISK");
    if (named == nullptr)
      GTEST_SKIP() << "it needs a guest: bazel run //tests/kernel:nvme_in_guest";
    drive_ = named;
  }
  std::string drive_;
  PosixReactor reactor_;
};

TEST_F(DriveTest, ABadSectorEndsOneReadAsLostData) {
  const auto device = OpenAnyDevice(reactor_, drive_);
  ASSERT_TRUE(device.ok()) << device.status();
  EXPECT_EQ((*device)->facts().model, "QEMU NVMe Ctrl");
  const absl::Status bad = OneIo(Op::kRead, 2 * kMib - 65536, kMib).Run(reactor_, **device);
  EXPECT_TRUE(absl::IsDataLoss(bad)) << bad;
  EXPECT_EQ(OneIo(Op::kRead, 2 * kMib + 4096, kMib).Run(reactor_, **device), absl::OkStatus());
}

TEST_F(DriveTest, RangesAreDisksOfTheirOwn) {
  auto first = OpenAnyDevice(reactor_, drive_ + "@8M+4M");
  const auto second = OpenAnyDevice(reactor_, drive_ + "@12M+4M");
  ASSERT_TRUE(first.ok() && second.ok()) << first.status() << second.status();
  for (const char* overlaps : {"", "@11M+1M"}) {
    EXPECT_TRUE(absl::IsFailedPrecondition(OpenAnyDevice(reactor_, drive_ + overlaps).status()))
        << overlaps;
  }
  EXPECT_TRUE(absl::IsOutOfRange(OpenAnyDevice(reactor_, drive_ + "@1G+2G").status()));
  ASSERT_EQ(OneIo(Op::kWrite, 0, 4 * kMib, 1).Run(reactor_, **first), absl::OkStatus());
  ASSERT_EQ(OneIo(Op::kWrite, 0, 4 * kMib, 2).Run(reactor_, **second), absl::OkStatus());
  first->reset();
  first = OpenAnyDevice(reactor_, drive_ + "@11M+1M");
  ASSERT_TRUE(first.ok()) << first.status();
  OneIo of_first(Op::kRead, 0, kMib), of_second(Op::kRead, 0, kMib);
  ASSERT_EQ(of_first.Run(reactor_, **first), absl::OkStatus());
  ASSERT_EQ(of_second.Run(reactor_, **second), absl::OkStatus());
  EXPECT_EQ(of_first.bytes, std::vector<uint8_t>(kMib, 1));
  EXPECT_EQ(of_second.bytes, std::vector<uint8_t>(kMib, 2));
}

}  // namespace
}  // namespace storpool::env::nvme
