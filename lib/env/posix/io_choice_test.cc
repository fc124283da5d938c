#include "lib/env/posix/io_choice.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include "lib/env/posix/io_ring.h"

namespace storpool::env {
namespace {

TEST(IoChoiceTest, IoUringMustWorkAndBeClearlyCheaper) {
  EXPECT_TRUE((IoCosts{Duration::Micros(100), Duration::Micros(85)}.is_io_uring_cheaper()));
  EXPECT_FALSE((IoCosts{Duration::Micros(100), Duration::Micros(95)}.is_io_uring_cheaper()));
  EXPECT_FALSE((IoCosts{Duration::Micros(100), Duration()}.is_io_uring_cheaper()));
  EXPECT_FALSE(ParseIoWish("uring").ok());
}

TEST(IoChoiceTest, AFileIsDrivenAsWishedAndFreeAgainIfNobodyTakesIt) {
  if (const absl::Status ring = IoRing::Open(1).status(); !ring.ok()) GTEST_SKIP() << ring;
  const std::string path = testing::TempDir() + "/chosen";
  ASSERT_TRUE(CreateDiskFile(path, 1 << 20, false).ok());
  ASSERT_TRUE(OpenPosixDisk(path, {}, IoWish::kAuto).ok());
  PosixReactor reactor;
  for (const std::string wish : {"auto", "libaio", "io_uring"}) {
    absl::StatusOr<DeviceMaker> make = OpenPosixDisk(path, {}, *ParseIoWish(wish));
    ASSERT_TRUE(make.ok()) << make.status();
    EXPECT_EQ((*make)(reactor).value()->way(), wish == "auto" ? "libaio" : wish);
  }
  unlink(path.c_str());
}

}  // namespace
}  // namespace storpool::env
