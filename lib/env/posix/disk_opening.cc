#include "lib/env/posix/disk_opening.h"

#include <unistd.h>

#include <chrono>
#include <thread>
#include <utility>

namespace storpool::env {

struct DiskOpening::Outcome {
  explicit Outcome(const std::string& place) : disk(OpenDisk(place, {})) {}
  Outcome(const Outcome&) = delete;
  Outcome& operator=(const Outcome&) = delete;
  ~Outcome() {
    if (disk.ok()) close(disk->fd);
  }
  absl::StatusOr<OpenedDisk> disk;
};

DiskOpening::DiskOpening(const std::string& place) {
  std::packaged_task<std::shared_ptr<Outcome>()> open(
      [place] { return std::make_shared<Outcome>(place); });
  outcome_ = open.get_future();
  std::thread(std::move(open)).detach();
}

bool DiskOpening::HasEnded(Duration patience) const {
  return outcome_.wait_for(std::chrono::nanoseconds(patience.nanos())) == std::future_status::ready;
}

absl::StatusOr<OpenedDisk> DiskOpening::Take() {
  return std::exchange(outcome_.get()->disk, absl::CancelledError());
}

}  // namespace storpool::env
