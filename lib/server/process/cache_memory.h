// How much memory a daemon may spend on caches, given its machine and its cgroups (v1 or v2).
#pragma once

#include <cstdint>
#include <filesystem>

namespace storpool::server {

struct CacheMemory {
  // Half of what is reserved for the cgroup (memory.min); otherwise an eighth of the machine, which
  // may also run guests. At most `limit_bytes`.
  uint64_t target_bytes = 0;
  // Half of what the process can have; the other half is for requests.
  uint64_t limit_bytes = 0;
};

// Reads proc and sys below `root`. Without them there is no target and practically no limit.
CacheMemory FindCacheMemory(const std::filesystem::path& root = "/");

}  // namespace storpool::server
