// What only root may ask of a drive: its health, by smartctl, and the lamp of its bay, by sysfs. A
// node has no such rights; a helper that has them listens at a socket (storpool_drives.socket).
//
// Always holds: a request is a verb and the kernel's name of a drive; nothing else of it reaches a
// path or a command line.
#pragma once

#include <future>
#include <string>

#include "absl/status/statusor.h"

namespace storpool::env {

inline constexpr char kDriveHelperSocket[] = "/run/storpool-drives.sock";

// "health sda" gives smartctl's JSON; "locate sda" and "locate_off sda" give nothing. Blocks.
absl::StatusOr<std::string> ServeDriveRequest(const std::string& request,
                                              const std::string& sys_block = "/sys/block");

// The helper: reads one request to its end, and answers.
void ServeDriveConnection(int in, int out, const std::string& sys_block = "/sys/block");

// A request on a thread of its own: to the helper, or served here if the socket does not exist.
// Nobody waits for one that is destroyed.
class DriveRequest {
 public:
  explicit DriveRequest(const std::string& request, const std::string& socket = kDriveHelperSocket);

  bool HasEnded() const;
  // Once; it waits for the end.
  absl::StatusOr<std::string> Take() { return answer_.get(); }

 private:
  std::future<absl::StatusOr<std::string>> answer_;
};

}  // namespace storpool::env
