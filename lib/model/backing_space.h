// What nodes and findings agree on about the file system or thin pool under a disk.
#pragma once

#include <cstdint>

namespace storpool::model {

// Part of the reason of a disk that is out because a write found no space.
inline constexpr char kBackingFullReason[] = "the file system or thin pool under it is full";
// Begins the reason of a disk that no key of its node opens.
inline constexpr char kLockedReason[] = "it is locked: ";
// Part of the reason of a disk that is out because of its journal.
inline constexpr char kJournalReason[] = "its journal";
// A disk without space returns when its file system has this much free space, or enough for the
// whole file.
inline constexpr uint64_t kBackingFreeBytesMin = 32u << 20;

}  // namespace storpool::model
