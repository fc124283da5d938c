// What nodes and findings agree on about the file system or thin pool under a disk.
#pragma once

#include <cstdint>

namespace storpool::model {

// A disk without space returns when its file system has this much free space, or enough for the
// whole file.
inline constexpr uint64_t kBackingFreeBytesMin = 32u << 20;

}  // namespace storpool::model
