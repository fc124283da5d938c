#include "lib/server/process/reactor_count.h"

#include <sched.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <thread>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/reactor_address.h"
#include "lib/server/process/cgroups.h"

namespace storpool::server {
namespace {

std::optional<uint32_t> QuotaOf(const std::filesystem::path& group) {
  int64_t quota_us = 0, period_us = 0;
  std::ifstream(group / "cpu.max") >> quota_us >> period_us;  // "max" reads as 0
  std::ifstream(group / "cpu.cfs_quota_us") >> quota_us;
  std::ifstream(group / "cpu.cfs_period_us") >> period_us;
  if (quota_us <= 0 || period_us <= 0) return std::nullopt;
  return static_cast<uint32_t>(std::clamp<int64_t>(quota_us / period_us, 1, UINT32_MAX));
}

}  // namespace

absl::StatusOr<uint32_t> ParseReactors(std::string_view text) {
  const std::string value(text);
  uint32_t count = 0;
  if (value == "auto") return count;
  if (absl::SimpleAtoi(value, &count) && count >= 1 && count <= kNodeReactorsMax) return count;
  return absl::InvalidArgumentError(absl::StrCat("--reactors must be auto or a number from 1 to ",
                                                 kNodeReactorsMax, ", not '", value, "'"));
}

std::optional<uint32_t> CgroupCores(const std::string& root) {
  std::optional<uint32_t> lowest;
  for (const std::filesystem::path& group : CgroupDirectories(root)) {
    if (const auto cores = QuotaOf(group)) lowest = std::min(*cores, lowest.value_or(*cores));
  }
  return lowest;
}

uint32_t AllowedCores() {
  cpu_set_t allowed;
  const uint32_t cores = sched_getaffinity(0, sizeof allowed, &allowed) == 0
                             ? static_cast<uint32_t>(CPU_COUNT(&allowed))
                             : std::thread::hardware_concurrency();
  return std::clamp(cores, 1u, CgroupCores("/").value_or(UINT32_MAX));
}

}  // namespace storpool::server
