// A disk is opened on a thread of its own: a drive that spins up, or has died badly, keeps open(2)
// waiting.
//
// Always holds: nothing here waits longer than it is told to; a disk that nobody takes is closed,
// whenever it opens.
#pragma once

#include <functional>
#include <future>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/env/posix/real_device.h"

namespace storpool::env {

class DiskOpening {
 public:
  explicit DiskOpening(std::function<absl::StatusOr<DeviceMaker>()> open);

  bool HasEnded(Duration patience = {}) const;
  // Once, when it has ended.
  absl::StatusOr<DeviceMaker> Take() { return outcome_.get(); }

 private:
  std::future<absl::StatusOr<DeviceMaker>> outcome_;
};

}  // namespace storpool::env
