// The metadata copy: names, sizes and other records that the data does not imply, stored as notes
// on the data disks so that metadata can be rebuilt (design 6.13). Nodes read only its version.
#pragma once

#include <cstddef>

namespace storpool::model {

inline constexpr char kMetadataCopyBaseNote[] = "ark/base";
inline constexpr char kMetadataCopyChangesNote[] = "ark/changes";
// Stores have their notes in memory, and write them with each checkpoint.
inline constexpr size_t kMetadataCopyBytesMax = 16u << 20;

}  // namespace storpool::model
