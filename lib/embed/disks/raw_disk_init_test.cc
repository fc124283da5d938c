// `disk init` on raw block devices, with file systems, mounts and other clusters' disks on them.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/blkpg.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <iostream>

#include "lib/embed/disks/disk_init.h"
#include "lib/embed/disks/drive_verdict.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/testing/loop_device.h"

namespace storpool::embed {
namespace {

constexpr uint64_t kSize = uint64_t{64} << 20;

class RawDiskInit : public testing::Test {
 protected:
  void SetUp() override {
    auto made = env::LoopDevice::Make(
        testing::TempDir() + "/raw_disk_init." + std::to_string(getpid()), kSize, 512);
    if (!made.ok()) {
      std::cerr << "*** NOT TESTED: disk init on raw block devices: " << made.status() << "\n";
      GTEST_SKIP() << made.status();
    }
    loop_ = *std::move(made);
    options_ = {.path = loop_->path(), .disk = DiskId(7), .cluster = {1}};
  }
  absl::Status Init() { return InitDisk(options_, entropy_).status(); }
  bool MakeFileSystem() {
    return std::system(("PATH=$PATH:/usr/sbin:/sbin mkfs.ext4 -q -F " + loop_->path()).c_str()) ==
           0;
  }
  // The second and third quarter, in the kernel only.
  void ChangePartitions(int op) {
    const env::Descriptor drive(open(loop_->path().c_str(), O_RDONLY | O_CLOEXEC));
    for (const int number : {1, 2}) {
      blkpg_partition one = {};
      one.start = number * (16 << 20);
      one.length = 16 << 20;
      one.pno = number;
      blkpg_ioctl_arg request{.op = op, .flags = 0, .datalen = sizeof one, .data = &one};
      ioctl(drive.fd(), BLKPG, &request);
    }
  }
  static bool Says(const absl::Status& status, const std::string& text) {
    return status.message().find(text) != absl::string_view::npos;
  }

  env::PosixEntropy entropy_;
  std::unique_ptr<env::LoopDevice> loop_;
  DiskInitOptions options_;
};

TEST_F(RawDiskInit, AnEmptyDeviceIsTakenWhole) {
  const absl::StatusOr<InitializedDisk> made = InitDisk(options_, entropy_);
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_FALSE(made->created);
  EXPECT_EQ(made->size_bytes, kSize);
  const absl::Status same = Init();
  EXPECT_TRUE(absl::IsAlreadyExists(same) && Says(same, "disk 7 of this cluster")) << same;
  options_.cluster = {2};
  const absl::Status other = Init();
  EXPECT_TRUE(Says(other, loop_->path()) && Says(other, "another cluster, 01000000-")) << other;
  EXPECT_TRUE(Says(other, "force yes")) << other;
  options_.force = true;
  EXPECT_TRUE(Init().ok());
}

TEST_F(RawDiskInit, OnlyASignatureInItsFirstBlockProvesADiskOverwritten) {
  ASSERT_EQ(Init(), absl::OkStatus());
  const auto write = [this](std::streamoff at, const std::string& bytes) {
    std::fstream(loop_->path()).seekp(at) << bytes;
  };
  write(4096, "\xfc\x4e\x2b\xa9\x01");  // a RAID member: its magic, version and own sector
  write(4096 + 144, "\x08");
  write(4096 + 216, "\x05\x4f\x2b\xa9");  // checksum
  write(0, std::string(4096, '\0'));
  EXPECT_EQ(CheckGrowsOverNothing(loop_->path()), absl::OkStatus());
  const DriveVerdict verdict = JudgeDrive(loop_->path(), options_.cluster).value();
  EXPECT_NE(verdict.OwnDisk(), nullptr);
  EXPECT_FALSE(verdict.CheckErasable(/*force=*/false).ok());
  write(446, {"\0\0\0\0\x83\0\0\0\0\x08\0\0\0\0\x01\0", 16});
  write(510, "\x55\xaa");
  EXPECT_TRUE(Says(CheckGrowsOverNothing(loop_->path()), "written later"));
}

TEST_F(RawDiskInit, APartitionIsARangeOfItsDrive) {
  const auto is_in_use = [](const std::string& held, const std::string& other) {
    const env::Descriptor first(env::OpenDisk(held, {}).value().fd);
    const auto second = env::OpenDisk(other, {});
    if (second.ok()) close(second->fd);
    return env::IsInUse(second.status());
  };
  ASSERT_EQ(Init(), absl::OkStatus());
  ChangePartitions(BLKPG_ADD_PARTITION);
  const std::string drive = loop_->path(), p1 = drive + "p1", p2 = drive + "p2";
  const bool has_partitions = access(p2.c_str(), R_OK) == 0;
  if (has_partitions) {
    options_.path = p2;
    options_.force = true;
    EXPECT_TRUE(Says(Init(), "overlaps disk 7 at " + drive)) << Init();
    EXPECT_TRUE(is_in_use(drive + "@0+40M", p2));
    EXPECT_TRUE(is_in_use(p2 + "@0+8M", drive + "@0+40M"));
    EXPECT_FALSE(is_in_use(p2 + "@8M+8M", drive + "@0+40M"));
    EXPECT_FALSE(is_in_use(p1, p2));
    std::fstream(drive).seekp(446) << std::string("\0\0\0\0\x83\0\0\0\0\x08\0\0\0\0\x01\0", 16)
                                   << std::string(48, '\0') << "\x55\xaa";
    fsync(env::Descriptor(open(drive.c_str(), O_RDONLY | O_CLOEXEC)).fd());
    EXPECT_TRUE(ReadDriveContents({p2}).value().is_blank());  // The table has replaced the disk.
  }
  ChangePartitions(BLKPG_DEL_PARTITION);
  const std::string file = env::ContainerOf(drive).value_or(env::DiskPlace()).path;
  EXPECT_TRUE(is_in_use(drive, file));
  EXPECT_TRUE(is_in_use(file, drive));
  if (!has_partitions) GTEST_SKIP() << "partitions get no device files here";
}

TEST_F(RawDiskInit, APartitionInsideAFileSystemOfItsDriveIsPartOfIt) {
  const std::string drive = loop_->path(), p1 = drive + "p1", p2 = drive + "p2";
  const auto write_table = [&drive] {
    std::fstream(drive).seekp(446) << std::string("\0\0\0\0\x83\0\0\0\0\x80\0\0\0\x80\0\0", 16)
                                   << std::string(48, '\0') << "\x55\xaa";
  };
  write_table();
  if (!MakeFileSystem()) GTEST_SKIP() << "mkfs.ext4 does not run here";
  // Only the header of a disk, as a file system leaves it in blocks that it has not used yet.
  const std::string file = testing::TempDir() + "/former." + std::to_string(getpid());
  options_ = {.path = file, .disk = DiskId(7), .cluster = {1}, .size_bytes = kSize, .sparse = true};
  ASSERT_EQ(Init(), absl::OkStatus());
  std::string header(4096, '\0');
  std::ifstream(file).read(header.data(), std::ssize(header));
  unlink(file.c_str());
  ChangePartitions(BLKPG_ADD_PARTITION);
  const bool has_partitions = access(p2.c_str(), R_OK) == 0;
  if (has_partitions) {
    std::fstream(p1) << std::string(1 << 20, '\0');
    std::fstream(p2) << header;
    EXPECT_NE(ReadDriveContents({p2}).value().Only(), nullptr);
    for (const std::string& partition : {p1, p2}) {
      const std::string foreign = ReadDriveContents({partition}).value().foreign;
      EXPECT_EQ(foreign, "is part of " + drive + ", which holds an existing ext4 file system");
    }
    EXPECT_EQ(CheckGrowsOverNothing(p2), absl::OkStatus());
    write_table();  // It leaves the signature of the file system.
    EXPECT_TRUE(ReadDriveContents({p1}).value().is_blank());
  }
  ChangePartitions(BLKPG_DEL_PARTITION);
  if (!has_partitions) GTEST_SKIP() << "partitions get no device files here";
}

TEST_F(RawDiskInit, WhatAPartitionHoldsCountsForTheRangesThatItOverlaps) {
  const std::string drive = loop_->path(), p1 = drive + "p1", p2 = drive + "p2";
  ChangePartitions(BLKPG_ADD_PARTITION);
  const bool has_partitions = access(p2.c_str(), R_OK) == 0;
  if (has_partitions) {
    std::fstream(p2).seekp(1024) << std::string("\x01\0\0\0\xff\x0f", 6);
    std::fstream(p2).seekp(4086) << "SWAPSPACE2";
    for (const char* range : {"", "@8M+48M", "@40M+16M"}) {
      EXPECT_TRUE(ReadDriveContents(PlaceOf(drive + range))->foreign.starts_with("overlaps " + p2));
      EXPECT_TRUE(Overlap(drive + range, p2)) << range;
    }
    EXPECT_TRUE(ReadDriveContents(PlaceOf(drive + "@0+24M"))->is_blank());
    EXPECT_FALSE(Overlap(drive + "@0+32M", p2) || Overlap(p1, p2));
  }
  ChangePartitions(BLKPG_DEL_PARTITION);
  if (!has_partitions) GTEST_SKIP() << "partitions get no device files here";
}

TEST_F(RawDiskInit, ASizeMakesNoSense) {
  options_.size_bytes = kSize;
  const absl::Status status = Init();
  EXPECT_TRUE(absl::IsInvalidArgument(status) && Says(status, "omit \"size\"")) << status;
}

TEST_F(RawDiskInit, AFileSystemIsNamedAndKept) {
  if (!MakeFileSystem()) GTEST_SKIP() << "mkfs.ext4 does not run here";
  const absl::Status status = Init();
  EXPECT_TRUE(absl::IsAlreadyExists(status) && Says(status, "ext4 file system")) << status;
  EXPECT_TRUE(Says(status, "force yes")) << status;
  EXPECT_EQ(
      std::system(
          ("PATH=$PATH:/usr/sbin:/sbin e2fsck -fn " + loop_->path() + " >/dev/null 2>&1").c_str()),
      0);
  options_.force = true;
  EXPECT_TRUE(Init().ok());
}

TEST_F(RawDiskInit, AMountedOneIsRefusedEvenByForce) {
  if (!MakeFileSystem()) GTEST_SKIP() << "mkfs.ext4 does not run here";
  const std::string folder = testing::TempDir() + "/raw_disk_init_mount";
  mkdir(folder.c_str(), 0700);
  if (mount(loop_->path().c_str(), folder.c_str(), "ext4", 0, nullptr) != 0) {
    std::cerr << "*** NOT TESTED: disk init on a mounted device: mount is refused here\n";
    GTEST_SKIP() << "mount is refused here";
  }
  options_.force = true;
  const absl::Status status = Init();
  EXPECT_TRUE(absl::IsFailedPrecondition(status) && Says(status, "in use (mounted")) << status;
  EXPECT_TRUE(Says(status, loop_->path())) << status;
  options_.path = env::OutermostOf({loop_->path()}).path + "@1M+48M";
  EXPECT_TRUE(Says(Init(), "as " + loop_->path() + ", is in use (mounted")) << Init();
  EXPECT_EQ(umount(folder.c_str()), 0);
  rmdir(folder.c_str());
  EXPECT_EQ(
      std::system(
          ("PATH=$PATH:/usr/sbin:/sbin e2fsck -fn " + loop_->path() + " >/dev/null 2>&1").c_str()),
      0);
}

}  // namespace
}  // namespace storpool::embed
