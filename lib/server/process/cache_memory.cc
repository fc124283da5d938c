#include "lib/server/process/cache_memory.h"

#include <algorithm>
#include <fstream>
#include <optional>
#include <string>
#include <string_view>

#include "lib/server/process/cgroups.h"

namespace storpool::server {
namespace {

using Path = std::filesystem::path;

std::optional<uint64_t> MachineBytes(const Path& root) {
  std::ifstream file(root / "proc/meminfo");
  uint64_t kib = 0;
  for (std::string word; file >> word;) {
    if (word == "MemTotal:" && file >> kib) return kib << 10;
  }
  return std::nullopt;
}

// The lowest positive value of `setting` in the process's cgroup and its ancestors.
std::optional<uint64_t> LowestSetting(const Path& root, std::string_view setting) {
  std::optional<uint64_t> lowest;
  for (const Path& group : CgroupDirectories(root)) {
    if (uint64_t value = 0; std::ifstream(group / setting) >> value && value > 0) {
      lowest = std::min(value, lowest.value_or(value));
    }
  }
  return lowest;
}

}  // namespace

CacheMemory FindCacheMemory(const Path& root) {
  const std::optional<uint64_t> machine_bytes = MachineBytes(root);
  const uint64_t allowed_bytes = std::min(
      {machine_bytes.value_or(UINT64_MAX), LowestSetting(root, "memory.max").value_or(UINT64_MAX),
       LowestSetting(root, "memory.high").value_or(UINT64_MAX),
       LowestSetting(root, "memory.limit_in_bytes").value_or(UINT64_MAX)});
  const std::optional<uint64_t> reserved_bytes = LowestSetting(root, "memory.min");
  const uint64_t target_bytes =
      reserved_bytes ? *reserved_bytes / 2 : machine_bytes.value_or(0) / 8;
  return {.target_bytes = std::min(target_bytes, allowed_bytes / 2),
          .limit_bytes = allowed_bytes / 2};
}

}  // namespace storpool::server
