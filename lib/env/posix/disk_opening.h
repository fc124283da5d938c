// OpenDisk on a thread of its own: a drive that spins up, or has died badly, keeps open(2) waiting.
//
// Always holds: nothing here waits longer than it is told to; a disk that nobody takes is closed,
// whenever it opens.
#pragma once

#include <future>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/env/posix/disk_file.h"

namespace storpool::env {

class DiskOpening {
 public:
  explicit DiskOpening(const std::string& place);

  bool HasEnded(Duration patience = {}) const;
  // Once, when it has ended. The caller closes the disk.
  absl::StatusOr<OpenedDisk> Take();

 private:
  struct Outcome;
  std::future<std::shared_ptr<Outcome>> outcome_;
};

}  // namespace storpool::env
