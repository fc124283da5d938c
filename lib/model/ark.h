// The ark: what metadata knows and disks could not tell by themselves, kept in notes of disks so
// that metadata can be made again (design 6.13). Nodes keep its bytes, and never look into them.
#pragma once

#include <cstddef>

namespace storpool::model {

inline constexpr char kArkBaseNote[] = "ark/base";
inline constexpr char kArkChangesNote[] = "ark/changes";
// Stores have their notes in memory, and write them with each checkpoint.
inline constexpr size_t kArkBytesMax = 16u << 20;

}  // namespace storpool::model
