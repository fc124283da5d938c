// The metadata copy: metadata's records, stored on the data disks so that it can be restored or
// rebuilt (design 6.13). Nodes read only its version.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace storpool::model {

// Below feature level 6 it is two notes.
inline constexpr char kMetadataCopyBaseNote[] = "ark/base";
inline constexpr char kMetadataCopyChangesNote[] = "ark/changes";
// Stores have their notes in memory, and write them with each checkpoint.
inline constexpr size_t kMetadataCopyBytesMax = 16u << 20;

// From level 6 it is a stream, which holds up to twice the state before it is written anew.
inline constexpr uint64_t kMetadataCopyRoomBytesMax = uint64_t{1} << 30;
inline constexpr uint64_t kMetadataCopyStreamBytesMax = 4 * kMetadataCopyRoomBytesMax;

// The largest state that a disk takes whole.
inline uint64_t MetadataCopyRoomBytes(uint64_t usable_bytes) {
  return std::min(kMetadataCopyRoomBytesMax, usable_bytes / 32);
}

// Of two MetadataCopyExtent: the newer one, or else the wider one.
template <class Extent>
bool IsBetterCopy(const Extent& one, const Extent& other) {
  return one.version() != other.version() ? one.version() > other.version()
                                          : one.scope() < other.scope();
}

}  // namespace storpool::model
