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

TEST(OverwrittenDisk, NoCallUpdatesIt) {
  constexpr uint64_t kBytes = 64 << 20;
  const std::string folder = absl::StrCat(testing::TempDir(), "overwritten", getpid());
  const std::string key = folder + "/key", new_key = folder + "/new_key";
  std::string table(512, '\0'), swap(4096, '\0');
  table.replace(446, 16, "\0\0\0\0\x83\0\0\0\0\x08\0\0\0\0\x01\0", 16).replace(510, 2, "\x55\xaa");
  swap.replace(1024, 6, "\x01\0\0\0\xff\x3f", 6).replace(4086, 10, "SWAPSPACE2");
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

}  // namespace
}  // namespace storpool::embed
