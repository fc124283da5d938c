#include "lib/env/posix/disk_opening.h"

#include <chrono>
#include <thread>
#include <utility>

namespace storpool::env {

DiskOpening::DiskOpening(std::function<absl::StatusOr<DeviceMaker>()> open) {
  std::packaged_task<absl::StatusOr<DeviceMaker>()> task(std::move(open));
  outcome_ = task.get_future();
  std::thread(std::move(task)).detach();
}

bool DiskOpening::HasEnded(Duration patience) const {
  return outcome_.wait_for(std::chrono::nanoseconds(patience.nanos())) == std::future_status::ready;
}

}  // namespace storpool::env
