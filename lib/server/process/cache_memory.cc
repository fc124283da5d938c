#include "lib/server/process/cache_memory.h"

#include <algorithm>
#include <fstream>
#include <optional>
#include <string>
#include <string_view>

namespace storpool::embed {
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

// The lowest positive value of `setting` in the process's cgroup and its ancestors. `controller` is
// empty for cgroup v2.
std::optional<uint64_t> LowestSetting(const Path& root, const std::string& controller,
                                      std::string_view setting) {
  const std::string mark = ":" + controller + ":/";
  std::optional<uint64_t> lowest;
  std::ifstream groups(root / "proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    const size_t at = line.find(mark);
    if (at == std::string::npos) continue;
    for (Path group = Path(line.substr(at + mark.size())).relative_path();;
         group = group.parent_path()) {
      std::ifstream file(root / "sys/fs/cgroup" / controller / group / setting);
      if (uint64_t value = 0; file >> value && value > 0) {
        lowest = std::min(value, lowest.value_or(value));
      }
      if (group.empty()) break;
    }
  }
  return lowest;
}

}  // namespace

CacheMemory FindCacheMemory(const Path& root) {
  const std::optional<uint64_t> machine_bytes = MachineBytes(root);
  const uint64_t allowed_bytes =
      std::min({machine_bytes.value_or(UINT64_MAX),
                LowestSetting(root, "", "memory.max").value_or(UINT64_MAX),
                LowestSetting(root, "", "memory.high").value_or(UINT64_MAX),
                LowestSetting(root, "memory", "memory.limit_in_bytes").value_or(UINT64_MAX)});
  const std::optional<uint64_t> reserved_bytes = LowestSetting(root, "", "memory.min");
  const uint64_t target_bytes =
      reserved_bytes ? *reserved_bytes / 2 : machine_bytes.value_or(0) / 8;
  return {.target_bytes = std::min(target_bytes, allowed_bytes / 2),
          .limit_bytes = allowed_bytes / 2};
}

}  // namespace storpool::embed
