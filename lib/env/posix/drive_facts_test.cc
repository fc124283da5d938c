#include "lib/env/posix/drive_facts.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "lib/env/posix/posix_device.h"

namespace storpool::env {
namespace {

namespace fs = std::filesystem;
using namespace std::string_literals;

class DriveFactsTest : public testing::Test {
 protected:
  DriveFactsTest() { fs::create_directories(root_); }
  ~DriveFactsTest() override { fs::remove_all(root_); }

  void Put(const std::string& name, const std::string& content) {
    fs::create_directories((root_ / name).parent_path());
    std::ofstream(root_ / name, std::ios::binary) << content;
  }
  // Through a link, as in /sys/dev/block.
  std::string FactsOf(const std::string& name) {
    fs::remove(root_ / "8:0");
    fs::create_directory_symlink(root_ / name, root_ / "8:0");
    const DriveFacts facts = FactsInSysfs(root_ / "8:0");
    return facts.device_class + "|" + facts.model + "|" + facts.serial;
  }

  const fs::path root_ = fs::path(testing::TempDir()) / "drive_facts";
};

TEST_F(DriveFactsTest, OfAnNvmeDriveAndItsPartition) {
  Put("nvme0n1/queue/rotational", "0\n");
  Put("nvme0n1/device/model", "Fast Drive 3.84TB       \n");
  Put("nvme0n1/device/serial", "S123   \n");
  Put("nvme0n1/nvme0n1p2/partition", "2\n");
  EXPECT_EQ(FactsOf("nvme0n1"), "nvme|Fast Drive 3.84TB|S123");
  EXPECT_EQ(FactsOf("nvme0n1/nvme0n1p2"), "nvme|Fast Drive 3.84TB|S123");
}

TEST_F(DriveFactsTest, OfAScsiDriveWhosePageHasAHeaderThatLooksLikeText) {
  Put("sda/queue/rotational", "1\n");
  Put("sda/device/model",
      "BIG\xff"
      "16T\n");
  Put("sda/device/vpd_pg80", "\0\x80\0\x30    ZL2ABC\0\0"s);
  EXPECT_EQ(FactsOf("sda"), "hdd|BIG 16T|ZL2ABC");
}

TEST_F(DriveFactsTest, OfDrivesThatSayLittle) {
  Put("vda/serial", "guest-1");
  EXPECT_EQ(FactsOf("vda"), "ssd||guest-1");
  EXPECT_EQ(FactsOf("gone"), "ssd||");
}

TEST_F(DriveFactsTest, AFileThatIsEnlargedSaysSoAndARangeOfItDoesNot) {
  const std::string whole = root_ / "whole", shared = root_ / "shared";
  for (const std::string& path : {whole, shared}) {
    ASSERT_TRUE(CreateDiskFile(path, 8 << 20, true).ok());
  }
  PosixReactor reactor;
  const auto device = PosixDevice::Open(reactor, whole);
  const auto range = PosixDevice::Open(reactor, shared + "@0+4M");
  ASSERT_TRUE(device.ok() && range.ok());
  EXPECT_EQ((*device)->facts().device_class, "file");
  EXPECT_EQ((*device)->GrownBytes(), 0u);
  for (const std::string& path : {whole, shared}) fs::resize_file(path, 11 << 20);
  EXPECT_EQ((*device)->GrownBytes(), 3u << 20);
  EXPECT_EQ((*range)->GrownBytes(), 0u);
  fs::resize_file(whole, 1 << 20);
  EXPECT_EQ((*device)->GrownBytes(), 0u);
}

}  // namespace
}  // namespace storpool::env
