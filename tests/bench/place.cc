#include "tests/bench/place.h"

#include <linux/magic.h>
#include <sys/vfs.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "absl/strings/str_cat.h"

namespace storpool::bench {
namespace {

uint64_t AvailableMemory() {
  std::ifstream file("/proc/meminfo");
  for (std::string word; file >> word;) {
    uint64_t kib = 0;
    if (word == "MemAvailable:" && file >> kib) return kib << 10;
  }
  return 0;
}

}  // namespace

std::string PlaceFolder(const BenchOptions& options, Place place) {
  if (place == Place::kTmpfs) return "/dev/shm";
  if (!options.folder.empty()) return std::filesystem::absolute(options.folder);
  const char* test = std::getenv("TEST_TMPDIR");
  return test != nullptr ? std::string(test) : std::filesystem::temp_directory_path().string();
}

absl::StatusOr<uint64_t> FreeBytes(const std::string& folder, Place place) {
  struct statfs system = {};
  if (statfs(folder.c_str(), &system) != 0) return absl::ErrnoToStatus(errno, folder);
  if (place == Place::kExt4 && system.f_type != EXT4_SUPER_MAGIC) {
    std::fprintf(stderr, "note: %s is not on ext4; --dir chooses another\n", folder.c_str());
  }
  const uint64_t free_bytes = system.f_bavail * static_cast<uint64_t>(system.f_frsize);
  return place == Place::kTmpfs ? std::min(free_bytes, AvailableMemory()) : free_bytes;
}

absl::Status CheckSpace(const std::string& folder, uint64_t free_bytes, uint64_t wanted_bytes) {
  if (free_bytes >= wanted_bytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrCat(folder, " has ", free_bytes >> 20, " MiB left, the run needs ",
                   wanted_bytes >> 20, "; choose a smaller --volume-mib or another --dir"));
}

}  // namespace storpool::bench
