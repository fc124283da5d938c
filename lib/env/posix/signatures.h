// Recognizes file systems, partition tables, RAID members and the like, with libblkid.
//
// Invariant: libblkid sees a copy of both ends of a drive, never the drive. That also covers drives
// without a device file.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "lib/env/device.h"

namespace storpool::env {

// Signatures lie within this distance of either end of a drive.
inline constexpr uint64_t kSignatureAreaBytes = 5u << 20;

// "a partition table (gpt)", or empty if nothing is recognized. `head` and `tail` are the first and
// the last bytes of the drive. Blocks.
absl::StatusOr<std::string> DescribeSignature(const DeviceInfo& drive, std::string_view head,
                                              std::string_view tail);

}  // namespace storpool::env
