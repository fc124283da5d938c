// Opens whatever names a disk: a file or block device, nvme:ADDRESS, or /dev/ng0n1; each also as a
// range (lib/env/posix/disk_place.h).
//
// Always holds: a file that is there is meant, whatever it is called.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "lib/env/posix/io_choice.h"

namespace storpool::env::nvme {

// `path` is without a range.
bool IsPciDrive(const std::string& path);

// Blocks; any thread. `wish` is for files and block devices.
absl::StatusOr<DeviceMaker> OpenAnyDisk(const std::string& place, const DiskOptions& options,
                                        IoWish wish);
// The same on the reactor's own thread, for tools.
absl::StatusOr<std::unique_ptr<RealDevice>> OpenAnyDevice(PosixReactor& reactor,
                                                          const std::string& place,
                                                          const DiskOptions& options = {});

}  // namespace storpool::env::nvme
