#include "lib/embed/disks/disk_init.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>

namespace storpool::embed {
namespace {

constexpr uint64_t kSize = uint64_t{256} << 20;

class CountingEntropy : public env::Entropy {
 public:
  void Fill(std::span<uint8_t> bytes) override {
    for (uint8_t& byte : bytes) byte = ++last_;
  }

 private:
  uint8_t last_ = 0;
};

class DiskInit : public testing::Test {
 protected:
  static std::string PathOf(const std::string& name) {
    const std::string path = testing::TempDir() + "/" + name;
    unlink(path.c_str());
    return path;
  }
  absl::Status Init(DiskInitOptions options) { return InitDisk(options, entropy_).status(); }
  static std::string EmptyDrive(uint64_t size_bytes) {
    const std::string path = PathOf("drive");
    std::ofstream(path).flush();
    EXPECT_EQ(truncate(path.c_str(), static_cast<off_t>(size_bytes)), 0);
    return path;
  }
  static void WriteAt(const std::string& path, std::streamoff offset, const std::string& bytes) {
    std::fstream(path).seekp(offset) << bytes;
  }
  absl::Status InitAt(const std::string& place, bool force = false) {
    return Init({.path = place, .disk = DiskId(7), .cluster = {1}, .force = force});
  }
  static bool Says(const absl::Status& status, const std::string& text) {
    return status.message().find(text) != absl::string_view::npos;
  }

  CountingEntropy entropy_;
};

TEST_F(DiskInit, ADiskIsRefusedUnlessForced) {
  const std::string path = PathOf("twice");
  DiskInitOptions options{
      .path = path, .disk = DiskId(7), .cluster = {1}, .size_bytes = kSize, .sparse = true};
  const absl::StatusOr<InitializedDisk> made = InitDisk(options, entropy_);
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_TRUE(made->created);
  EXPECT_EQ(made->size_bytes, kSize);

  options.size_bytes = 0;
  const absl::Status same = Init(options);
  EXPECT_TRUE(absl::IsAlreadyExists(same) && Says(same, "disk 7 of this cluster")) << same;
  options.cluster = {2};
  const absl::Status other = Init(options);
  EXPECT_TRUE(Says(other, "disk 7 of another cluster, 01000000-")) << other;
  options.force = true;
  options.disk = DiskId(8);
  EXPECT_TRUE(Init(options).ok());
  options.force = false;
  EXPECT_TRUE(Says(Init(options), "disk 8 of this cluster"));
}

TEST_F(DiskInit, OneDriveIsSeveralDisksByRanges) {
  const std::string path = PathOf("large");
  const std::string low = path + "@0+256M", high = path + "@256M+300M";
  DiskInitOptions options{.path = low, .disk = DiskId(7), .cluster = {1}};
  const absl::Status none = Init(options);
  EXPECT_TRUE(absl::IsNotFound(none) && Says(none, "to take a range of")) << none;
  std::ofstream(path).flush();
  ASSERT_EQ(truncate(path.c_str(), 3 * kSize), 0);
  ASSERT_TRUE(Init(options).ok());
  options.path = high;
  options.disk = DiskId(8);
  const absl::StatusOr<InitializedDisk> second = InitDisk(options, entropy_);
  ASSERT_TRUE(second.ok()) << second.status();
  EXPECT_EQ(second->size_bytes, uint64_t{300} << 20);
  EXPECT_FALSE(second->created);
  EXPECT_TRUE(Says(Init(options), "disk 8 of this cluster"));
  options.path = low;
  EXPECT_TRUE(Says(Init(options), "disk 7 of this cluster"));
  options.size_bytes = kSize;
  EXPECT_TRUE(Says(Init(options), "omit \"size\""));
}

TEST_F(DiskInit, DataOfOthersIsRefusedUnlessForced) {
  const std::string path = PathOf("other");
  std::ofstream(path) << "a file system";
  ASSERT_EQ(truncate(path.c_str(), kSize), 0);
  DiskInitOptions options{.path = path, .disk = DiskId(7), .cluster = {1}};
  const absl::Status status = Init(options);
  EXPECT_TRUE(absl::IsAlreadyExists(status) && Says(status, "not empty")) << status;
  options.force = true;
  EXPECT_TRUE(Init(options).ok());
}

TEST_F(DiskInit, WhatIsTooSmallIsNotLeftBehind) {
  const std::string path = PathOf("small");
  const absl::Status status =
      Init({.path = path, .disk = DiskId(7), .cluster = {1}, .size_bytes = 1 << 20});
  EXPECT_TRUE(absl::IsInvalidArgument(status) && Says(status, "at least")) << status;
  struct stat stat;
  EXPECT_NE(::stat(path.c_str(), &stat), 0);
}

TEST_F(DiskInit, ASizeIsNeededForAFileThatIsNotThereAndMustFitOneThatIs) {
  const std::string path = PathOf("none");
  DiskInitOptions options{.path = path, .disk = DiskId(7), .cluster = {1}};
  EXPECT_TRUE(absl::IsNotFound(Init(options)));
  std::ofstream(path).flush();
  ASSERT_EQ(truncate(path.c_str(), kSize), 0);
  options.size_bytes = 2 * kSize;
  EXPECT_TRUE(absl::IsAlreadyExists(Init(options)));
}

TEST_F(DiskInit, IdsHaveARange) {
  const absl::Status status =
      Init({.path = PathOf("id"), .disk = DiskId(4096), .cluster = {1}, .size_bytes = kSize});
  EXPECT_TRUE(absl::IsInvalidArgument(status) && Says(status, "4096")) << status;
}

TEST_F(DiskInit, ARangeInsideAFileSystemIsRefusedUnlessForced) {
  for (const auto& [command, type] :
       {std::pair{"mkfs.ext4 -q ", "ext4"}, {"mkfs.xfs -q ", "xfs"}, {"mkswap -q ", "swap"}}) {
    const std::string drive = EmptyDrive(4 * kSize), range = drive + "@700M+256M";
    ASSERT_EQ(std::system(("PATH=$PATH:/usr/sbin:/sbin " + (command + drive)).c_str()), 0);
    const absl::Status status = InitAt(range);
    EXPECT_TRUE(absl::IsAlreadyExists(status) && Says(status, type) && Says(status, "force yes"))
        << status;
    EXPECT_EQ(InitAt(range, /*force=*/true), absl::OkStatus());
  }
}

TEST_F(DiskInit, ARangeOfAPartitionedDriveIsRefused) {
  const std::string drive = EmptyDrive(4 * kSize);
  WriteAt(drive, 446, {"\0\0\0\0\x83\0\0\0\0\x08\0\0\0\0\x10\0", 16});  // 512 MiB from 1 MiB on
  WriteAt(drive, 510, "\x55\xaa");
  const absl::Status status = InitAt(drive + "@100M+256M");
  EXPECT_TRUE(Says(status, "partition table (dos)")) << status;
}

TEST_F(DiskInit, ASignatureAtTheEndOfADriveIsFound) {
  const std::string drive = EmptyDrive(kSize);
  WriteAt(drive, kSize - (64 << 10), "\xfc\x4e\x2b\xa9");  // md, metadata 0.90
  const absl::Status status = InitAt(drive);
  EXPECT_TRUE(Says(status, "linux_raid_member")) << status;
}

TEST_F(DiskInit, EveryOverlapWithAnotherDiskIsRefused) {
  const std::string drive = EmptyDrive(8 * kSize);
  ASSERT_EQ(InitAt(drive + "@301M+600M"), absl::OkStatus());
  for (const char* range : {"", "@46M+256M", "@400M+256M", "@900M+256M", "@100M+1G"}) {
    const absl::Status status = InitAt(drive + range);
    EXPECT_TRUE(Says(status, "overlaps disk 7 at " + drive + "@301M+600M")) << range << status;
  }
  EXPECT_EQ(InitAt(drive + "@45M+256M"), absl::OkStatus());
  EXPECT_EQ(InitAt(drive + "@901M+256M"), absl::OkStatus());
}

TEST_F(DiskInit, DisksAreFoundFarFromTheRange) {
  const std::string drive = EmptyDrive(uint64_t{100} << 30);
  for (const char* range : {"@0+5001M", "@5001M+20G", "@50G+30G"}) {
    ASSERT_EQ(InitAt(drive + range), absl::OkStatus());
  }
  for (const char* range : {"@3G+256M", "@15G+256M", "@65G+256M"}) {
    EXPECT_TRUE(Says(InitAt(drive + range), "overlaps disk 7")) << range;
  }
}

}  // namespace
}  // namespace storpool::embed
