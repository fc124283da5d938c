#include "lib/embed/disks/disk_init.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <sstream>

#include "lib/embed/disks/disk_encryption.h"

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

// One drive with a journal, an encrypted disk and a disk of another cluster, in this order.
class SharedDrive : public DiskInit {
 protected:
  SharedDrive() {
    EXPECT_EQ(CreateKeyFileIfMissing(key_, entropy_), absl::OkStatus());
    EXPECT_EQ(Init({.path = hard_,
                    .disk = DiskId(1),
                    .cluster = {1},
                    .size_bytes = kHardBytes,
                    .sparse = true,
                    .journal = drive_ + "@0+32M"}),
              absl::OkStatus());
    EXPECT_EQ(Init({.path = drive_ + "@32M+64M", .disk = DiskId(2), .cluster = {1}, .key = key_}),
              absl::OkStatus());
    EXPECT_EQ(Init({.path = drive_ + "@96M+64M", .disk = DiskId(3), .cluster = {2}}),
              absl::OkStatus());
  }
  static absl::Status Erase(const std::string& path, bool force) {
    return EraseDisk(
               path, force, [](const auto&) { return absl::OkStatus(); }, nullptr)
        .status();
  }
  absl::Status SetJournal(const std::string& journal, bool force = false) {
    return SetDiskJournal({.path = hard_, .force = force, .journal = journal}, entropy_, nullptr);
  }
  static std::string BytesOf(const std::string& path) {
    return (std::stringstream() << std::ifstream(path).rdbuf()).str();
  }
  size_t Occupants() { return ReadDriveContents({drive_}).value().occupants.size(); }

  static constexpr uint64_t kHardBytes = 64 << 20;
  const std::string drive_ = EmptyDrive(160 << 20), hard_ = PathOf("hard"), key_ = PathOf("key");
};

TEST_F(SharedDrive, DestroyingAllOfItNeedsForceAndListsEverything) {
  for (const absl::Status& refused : {Erase(drive_, false), InitAt(drive_), SetJournal(drive_)}) {
    for (const char* lost :
         {"the journal of disk 1 at", "encrypted disk 2 at", "disk 3 at", "force yes"}) {
      EXPECT_TRUE(Says(refused, lost)) << refused;
    }
  }
  EXPECT_TRUE(Says(InitAt(drive_), "@96M+64M (of another cluster"));
  ASSERT_EQ(Occupants(), 3u);
  ASSERT_EQ(Erase(drive_, true), absl::OkStatus());
  EXPECT_EQ(BytesOf(drive_).find_first_not_of('\0'), std::string::npos);
}

TEST_F(SharedDrive, NothingThatForceHasDestroyedOpensAgain) {
  ASSERT_EQ(SetJournal(drive_ + "@96M+32M", /*force=*/true), absl::OkStatus());
  ASSERT_EQ(Init({.path = drive_, .disk = DiskId(4), .cluster = {1}, .force = true}),
            absl::OkStatus());
  const std::string bytes = BytesOf(drive_);
  for (const size_t at : {32 << 20, 96 << 20}) {
    EXPECT_GE(bytes.find_first_not_of('\0', at), at + (1 << 20));
  }
  EXPECT_FALSE(RemoveDiskJournal(hard_, nullptr, "").ok());
}

TEST_F(SharedDrive, ErasingMoreThanAnEncryptedDiskOverwritesAllOfIt) {
  EXPECT_TRUE(Says(Erase(drive_ + "@32M+128M", false), "disk 3 at"));
  ASSERT_EQ(Erase(drive_ + "@32M+128M", true), absl::OkStatus());
  EXPECT_EQ(BytesOf(drive_).find_first_not_of('\0', 32 << 20), std::string::npos);
  EXPECT_EQ(Occupants(), 1u);
}

TEST_F(SharedDrive, EachRangeIsErasedAloneAlsoWithADamagedHeader) {
  size_t left = 3;
  for (const auto& [range, at] :
       {std::pair("@0+32M", 0), {"@32M+64M", 32 << 20}, {"@96M+64M", 96 << 20}}) {
    WriteAt(drive_, at, "damaged.");
    EXPECT_EQ(Erase(drive_ + range, false), absl::OkStatus()) << range;
    EXPECT_EQ(Occupants(), --left);
  }
}

TEST_F(SharedDrive, ARangeThatCutsAnotherIsRefusedEvenWithForce) {
  for (const char* range : {"@16M+80M", "@32M+80M", "@100M+60M"}) {
    EXPECT_TRUE(Says(InitAt(drive_ + range, true), "erase that one first")) << range;
    EXPECT_TRUE(Says(Erase(drive_ + range, true), "only a part of")) << range;
  }
  EXPECT_TRUE(Says(SetJournal(drive_ + "@0+64M", true), "encrypted disk 2"));
  const absl::Status own = Init({.path = drive_ + "@96M+64M",
                                 .disk = DiskId(4),
                                 .force = true,
                                 .journal = drive_ + "@128M+32M"});
  EXPECT_TRUE(Says(own, "overlaps its disk")) << own;
  EXPECT_EQ(Occupants(), 3u);
}

TEST_F(SharedDrive, ADiskDoesNotGrowOverItsNeighbour) {
  EXPECT_TRUE(Says(CheckGrowsOverNothing(drive_ + "@32M+128M"), "disk 3 at"));
  ASSERT_EQ(Erase(drive_ + "@96M+64M", false), absl::OkStatus());
  EXPECT_EQ(CheckGrowsOverNothing(drive_ + "@32M+128M"), absl::OkStatus());
}

TEST_F(SharedDrive, AJournalGrowsIntoFreeSpace) {
  ASSERT_EQ(Erase(drive_ + "@32M+64M", false), absl::OkStatus());
  ASSERT_EQ(SetJournal(drive_ + "@0+96M"), absl::OkStatus());
  EXPECT_GT(ReadDriveContents({drive_}).value().occupants[0].size_bytes, 93u << 20);
}

TEST_F(SharedDrive, AnInterruptedChangeOfTheJournalIsRepeatedWithoutForce) {
  ASSERT_TRUE(RemoveDiskJournal(hard_, nullptr).ok());
  EXPECT_EQ(Occupants(), 2u);
  const std::string without_journal = BytesOf(hard_);
  ASSERT_EQ(SetJournal(drive_ + "@0+32M"), absl::OkStatus());
  WriteAt(hard_, 0, without_journal);
  EXPECT_EQ(SetJournal(drive_ + "@0+32M"), absl::OkStatus());
}

TEST_F(SharedDrive, WhatAnOlderReleaseLeftOfAJournalIsErased) {
  const std::string range = drive_ + "@96M+64M";
  ASSERT_EQ(Erase(range, false), absl::OkStatus());
  const std::string remains = "SPOLSEG1 and a guest's data";
  WriteAt(drive_, 99 << 20, remains);
  EXPECT_TRUE(Says(Erase(range, false), "force yes"));
  ASSERT_EQ(Erase(range, true), absl::OkStatus());
  EXPECT_EQ(BytesOf(drive_).find(remains), std::string::npos);
  WriteAt(drive_, 99 << 20, remains);
  ASSERT_EQ(Init({.path = range, .disk = DiskId(4), .cluster = {1}, .key = key_}),
            absl::OkStatus());
  EXPECT_EQ(BytesOf(drive_).find(remains), std::string::npos);
}

TEST_F(SharedDrive, WhatWasErasedOrRemovedIsBlank) {
  const std::string disk = drive_ + "@32M+64M", journal = drive_ + "@96M+64M";
  ASSERT_EQ(SetDiskJournal({.path = disk, .force = true, .journal = journal, .key = key_}, entropy_,
                           nullptr),
            absl::OkStatus());
  ASSERT_EQ(RemoveDiskJournal(disk, nullptr, key_).status(), absl::OkStatus());
  ASSERT_EQ(Erase(disk, false), absl::OkStatus());
  for (const std::string& place : {disk, journal}) EXPECT_EQ(InitAt(place), absl::OkStatus());
}

TEST_F(DiskInit, FormattingByForceLeavesNoSignature) {
  const std::string drive = EmptyDrive(kSize);
  WriteAt(drive, 1 << 20, "\x0d\xd0\x01\xc0");  // VMFS
  ASSERT_NE(ReadDriveContents({drive}).value().foreign, "");
  ASSERT_EQ(InitAt(drive, /*force=*/true), absl::OkStatus());
  WriteAt(drive, 0, "damaged.");
  EXPECT_EQ(ReadDriveContents({drive}).value().foreign, "");
}

TEST_F(DiskInit, ForeignDataIsNeverErased) {
  const std::string drive = EmptyDrive(kSize);
  WriteAt(drive, 0, "notes");
  const auto erased = EraseDisk(drive, /*force=*/true, nullptr, nullptr);
  EXPECT_TRUE(Says(erased.status(), "unknown data")) << erased.status();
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
