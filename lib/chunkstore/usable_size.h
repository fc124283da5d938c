// The capacity that a device would have as a disk, computed without the device.
#pragma once

#include <cstdint>

#include "absl/status/statusor.h"

namespace storpool::chunkstore {

// Usage::usable_bytes of a newly formatted store. kInvalidArgument: the device is too small.
absl::StatusOr<uint64_t> UsableSize(uint64_t device_bytes);

}  // namespace storpool::chunkstore
