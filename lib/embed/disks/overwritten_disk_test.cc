// Crosses what another program may write over a disk with every call that keeps and updates a disk.
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/embed/disks/disk_encryption.h"
#include "lib/embed/disks/disk_init.h"
#include "lib/env/posix/posix_entropy.h"

namespace storpool::embed {
namespace {

std::string WholeFile(const std::string& path) {
  std::ostringstream bytes;
  bytes << std::ifstream(path).rdbuf();
  return bytes.str();
}

std::string PartitionTable() {
  return std::string(512, '\0')
      .replace(446, 16, "\0\0\0\0\x83\0\0\0\0\x08\0\0\0\0\x01\0", 16)
      .replace(510, 2, "\x55\xaa");
}

std::string SwapHeader() {
  return std::string(4096, '\0')
      .replace(1024, 6, "\x01\0\0\0\xff\x3f", 6)
      .replace(4086, 10, "SWAPSPACE2");
}

absl::Status CheckGrowthAsNode(const std::string& place, const std::string& key) {
  const absl::Status locked = CheckGrowsOverNothing(place);
  if (!locked.ok() || key.empty()) return locked;
  const chunkstore::KeyArea area{{DiskAt(place).keys}};
  return CheckGrowsOverNothing(place, *CiphersOf(UnsealDiskKey(area, key).value()).disk);
}

TEST(OverwrittenDisk, NoCallUpdatesIt) {
  constexpr uint64_t kBytes = 64 << 20;
  const std::string folder = absl::StrCat(testing::TempDir(), "overwritten", getpid());
  const std::string key = folder + "/key", new_key = folder + "/new_key";
  const std::string table = PartitionTable(), swap = SwapHeader();
  env::PosixEntropy entropy;
  for (const std::string& foreign : {table, swap}) {
    for (const bool is_encrypted : {false, true}) {
      std::filesystem::create_directory(folder);
      for (const std::string& file : {key, new_key}) {
        ASSERT_EQ(CreateKeyFileIfMissing(file, entropy), absl::OkStatus());
      }
      DiskInitOptions disk{.path = folder + "/disk", .disk = DiskId(7), .cluster = {1}};
      disk.size_bytes = disk.journal_size_bytes = kBytes;
      disk.sparse = true;
      disk.journal = folder + "/journal";
      disk.key = is_encrypted ? key : "";
      ASSERT_EQ(InitDisk(disk, entropy).status(), absl::OkStatus());
      std::fstream(disk.path) << foreign;
      const std::string before = WholeFile(disk.path);
      disk.journal = folder + "/new_journal";
      for (const bool force : {false, true}) {
        disk.force = force;
        for (const absl::Status& status :
             {ChangeDiskKey(disk.path, key, new_key, chunkstore::KeySlot::kNode, entropy),
              ChangeDiskKey(disk.path, key, new_key, chunkstore::KeySlot::kRecovery, entropy),
              SetDiskJournal(disk, entropy, {}), RemoveDiskJournal(disk, {}).status(),
              CheckGrowsOverNothing(disk.path)}) {
          EXPECT_TRUE(absl::StrContains(status.message(), "written later")) << status;
        }
      }
      EXPECT_TRUE(WholeFile(disk.path) == before);
      std::filesystem::remove_all(folder);
    }
  }
}

TEST(OverwrittenDisk, AnEncryptedOneEndsWhereItHasGrownTo) {
  constexpr std::streamoff kMib = 1 << 20, kEndArea = 64 << 10;
  const std::string drive = absl::StrCat(testing::TempDir(), "grown", getpid());
  const std::string key = drive + ".key";
  env::PosixEntropy entropy;
  ASSERT_EQ(CreateKeyFileIfMissing(key, entropy), absl::OkStatus());
  std::ofstream(drive).flush();
  std::filesystem::resize_file(drive, 256 * kMib);
  const auto init = [&](const char* range, bool force, bool dry_run) {
    DiskInitOptions disk{.path = drive + range, .disk = DiskId(7), .cluster = {1}, .key = key};
    disk.force = force;
    disk.dry_run = dry_run;
    return InitDisk(disk, entropy).status();
  };
  const auto erase = [&](const char* range) {
    return EraseDisk(drive + range, false, [](auto&) { return absl::OkStatus(); }, {}).status();
  };
  const auto write_ciphertext = [&](std::streamoff at, size_t size_bytes) {
    std::string bytes(size_bytes, '\0');
    entropy.Fill({reinterpret_cast<uint8_t*>(bytes.data()), bytes.size()});
    std::fstream(drive).seekp(at) << bytes;
  };
  // The end of a neighbor is not its own, also after that was erased.
  ASSERT_EQ(init("@0+64M", false, false), absl::OkStatus());
  ASSERT_EQ(init("@192M+64M", false, false), absl::OkStatus());
  EXPECT_EQ(init("@64M+64M", false, true), absl::OkStatus());
  ASSERT_EQ(erase("@192M+64M"), absl::OkStatus());
  EXPECT_EQ(init("@64M+64M", false, true), absl::OkStatus());

  std::filesystem::resize_file(drive, 64 * kMib);
  std::filesystem::resize_file(drive, 256 * kMib);
  write_ciphertext(256 * kMib - kEndArea, 4096);  // all that growth writes there
  EXPECT_TRUE(absl::StrContains(init("@192M+64M", false, true).message(), "may be part of"));
  EXPECT_EQ(init("@192M+64M", true, true), absl::OkStatus());
  // That end may be an earlier disk's, so it is not enough to destroy the keys.
  EXPECT_TRUE(absl::StrContains(erase("").message(), "@0M+64M, and may hold more"));
  write_ciphertext(63 * kMib, 2 * kMib);  // data over its former end
  for (const char* range : {"@64M+64M", "@192M+64M"}) {
    EXPECT_TRUE(absl::StrContains(init(range, true, true).message(), "@0M+256M")) << range;
  }
  EXPECT_EQ(CheckGrowsOverNothing(drive), absl::OkStatus());
  EXPECT_EQ(erase(""), absl::OkStatus());
  for (const std::string& file : {drive, key}) std::filesystem::remove(file);
}

TEST(OverwrittenDisk, NeitherADiskNorAJournalGrowsOverForeignData) {
  constexpr std::streamoff kMib = 1 << 20;
  const std::string drive = absl::StrCat(testing::TempDir(), "growing", getpid());
  const std::string flash = drive + ".flash", key = drive + ".key";
  const std::string table = PartitionTable(), swap = SwapHeader();
  env::PosixEntropy entropy;
  ASSERT_EQ(CreateKeyFileIfMissing(key, entropy), absl::OkStatus());
  const std::pair<std::streamoff, std::string> foreign[] = {
      {0, table}, {65 * kMib, swap}, {65 * kMib, "no signature"}};
  for (const auto& [at, bytes] : foreign) {
    for (const std::string& source : {std::string(), key}) {
      SCOPED_TRACE(absl::StrCat(bytes.size(), " bytes at ", at, ", key ", source));
      for (const std::string& file : {drive, flash}) {
        std::ofstream(file).flush();
        std::filesystem::resize_file(file, 256 * kMib);
      }
      DiskInitOptions disk{.path = drive + "@1M+64M", .disk = DiskId(7), .key = source};
      disk.journal = flash + "@1M+64M";
      ASSERT_EQ(InitDisk(disk, entropy).status(), absl::OkStatus());
      for (const std::string& file : {drive, flash}) std::fstream(file).seekp(at) << bytes;
      // Old bytes behind its last header, as on a drive that was used before.
      std::fstream(drive).seekp(65 * kMib - 100) << "old";
      EXPECT_EQ(CheckGrowthAsNode(disk.path, source), absl::OkStatus());
      EXPECT_EQ(SetDiskJournal(disk, entropy, {}), absl::OkStatus());
      EXPECT_EQ(ReadDriveContents(PlaceOf(drive + "@1M+192M"))->foreign.empty(),
                bytes == "no signature");
      disk.journal = flash + "@1M+192M";
      for (const absl::Status& status :
           {CheckGrowthAsNode(drive + "@1M+192M", source), SetDiskJournal(disk, entropy, {})}) {
        EXPECT_EQ(status.ok(), bytes == "no signature") << status;
      }
    }
  }
  for (const std::string& file : {drive, flash, key}) std::filesystem::remove(file);
}

// Or an interruption would leave a journal that no disk can prove to be its own.
TEST(OverwrittenDisk, AnEncryptedDiskIsCompleteBeforeItsJournalIsWritten) {
  const std::string drive = absl::StrCat(testing::TempDir(), "first", getpid());
  DiskInitOptions disk{.path = drive + "@0+64M", .disk = DiskId(7), .key = drive + ".key"};
  disk.journal = drive + "@64M+64M";
  disk.force = true;
  env::PosixEntropy entropy;
  ASSERT_EQ(CreateKeyFileIfMissing(disk.key, entropy), absl::OkStatus());
  std::ofstream(drive).flush();
  std::filesystem::resize_file(drive, 128 << 20);
  std::vector<bool> is_complete;  // when the former contents of each are gone
  disk.erase_progress = [&](uint64_t done_bytes, uint64_t all_bytes) {
    if (done_bytes == all_bytes) is_complete.push_back(DiskAt(disk.path).keys.has_value());
  };
  ASSERT_EQ(InitDisk(disk, entropy).status(), absl::OkStatus());
  EXPECT_EQ(is_complete, std::vector({false, true}));
  for (const std::string& file : {drive, disk.key}) std::filesystem::remove(file);
}

}  // namespace
}  // namespace storpool::embed
