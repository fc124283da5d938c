// A disk on a drive that vfio-pci holds: no kernel stands between a command and the drive.
//
// Always holds: a drive that misses the deadline is switched off, with all disks on it.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/real_device.h"

namespace storpool::env::nvme {

inline constexpr char kPlacePrefix[] = "nvme:";
// As Linux has it. A node goes on without a silent disk long before.
inline constexpr Duration kDeadline = Duration::Seconds(30);

// `place`: nvme:ADDRESS, or a range of it. Blocks; any thread.
absl::StatusOr<DeviceMaker> OpenByVfio(const std::string& place, const DiskOptions& options);

}  // namespace storpool::env::nvme
