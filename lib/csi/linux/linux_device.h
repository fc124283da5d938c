// A block device under a name of ours, held open. One thread at a time.
//
// Always holds: what is read and written passes the kernel's memory by.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "lib/csi/host.h"

namespace storpool::csi {

// An error of the machine: its code says nothing of the volume, such as that there is none.
absl::Status HostError(int error, const std::string& what);

// Of the device file at `path`.
absl::StatusOr<uint64_t> DeviceNumberAt(const std::string& path);

// Opens `device`, and makes the device file `path` for it. File systems are first made in a file of
// the folder `scratch`.
absl::StatusOr<std::unique_ptr<HeldDevice>> HoldDevice(const std::string& device,
                                                       const std::string& path,
                                                       const std::string& scratch);

}  // namespace storpool::csi
