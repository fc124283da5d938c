// What a daemon needs to choose its number of reactors.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace storpool::server {

// The value of --reactors: a number from 1 to 16, or "auto", which gives 0.
absl::StatusOr<uint32_t> ParseReactors(std::string_view text);

// The cores that this process can keep busy, by its CPU affinity and cgroup quota. At least 1.
uint32_t AllowedCores();

// The lowest CPU quota of this process's cgroup (v1 or v2) and its ancestors, in whole cores and at
// least 1. None: unlimited. `root` is the directory that has proc/ and sys/.
std::optional<uint32_t> CgroupCores(const std::string& root);

}  // namespace storpool::server
