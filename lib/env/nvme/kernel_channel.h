// A disk on the character device of an NVMe namespace, /dev/ng0n1: commands of our own go through
// io_uring, and the kernel keeps deadlines, resets and quirks.
//
// Always holds: its block device is held meanwhile as if that were the disk, so that nobody uses
// both.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/real_device.h"

namespace storpool::env::nvme {

// `place`: the device, or a range of it. Blocks; any thread.
absl::StatusOr<DeviceMaker> OpenByKernel(const std::string& place, const DiskOptions& options);

}  // namespace storpool::env::nvme
