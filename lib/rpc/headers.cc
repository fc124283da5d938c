#include "lib/rpc/headers.h"

#include <cstdint>
#include <cstdlib>
#include <ctime>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace storpool::rpc {

std::string HeaderOf(const Headers& headers, const char* name) {
  const auto found = headers.find(name);
  return found == headers.end() ? "" : std::string(found->second.data(), found->second.size());
}

std::string TimeHere() { return absl::StrCat(std::time(nullptr)); }

std::string ClockWarning(const std::string& who, const Headers& headers) {
  constexpr int64_t kHourSeconds = 3600;
  int64_t there = 0;
  if (!absl::SimpleAtoi(HeaderOf(headers, kTimeHeader), &there) || there < 0) return "";
  const int64_t ahead = there - std::time(nullptr);
  if (std::abs(ahead) < kHourSeconds) return "";
  return absl::StrCat("the clock of ", who, " is ", (std::abs(ahead) / (kHourSeconds / 2) + 1) / 2,
                      " hours ", ahead > 0 ? "ahead of" : "behind",
                      " this machine's: synchronise both with NTP; I/O is not affected");
}

}  // namespace storpool::rpc
