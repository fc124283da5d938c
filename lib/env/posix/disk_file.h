// Opening and making the files and block devices that stores live on: everything about a disk that
// is asked of the system before the first request. Calls block; any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/env/device.h"

namespace storpool::env {

struct DiskOptions {
  // Whether a completed write may be lost by power loss. None: assume so, because a cache can be
  // switched on at any time (design 4.3). False only where the operator vouches for it.
  std::optional<bool> volatile_cache = std::nullopt;
  // Give the space of discarded ranges of a file back to its file system. Appends into such holes
  // are slower, so only for files that should stay small. Block devices discard if they can.
  bool discard_file = false;
  // It cannot be written, and others who only read may have it, too, if it is a file.
  bool is_only_read = false;
};

// A disk that this process holds alone, until `fd` is closed.
struct OpenedDisk {
  int fd = -1;
  uint64_t offset_bytes = 0;  // where it begins in the file or device
  DeviceInfo info;
  bool is_block_device = false;
  bool is_range = false;
  bool is_memory = false;   // tmpfs: every request is done when it has been submitted
  bool is_stacked = false;  // a block device on top of others: device mapper, MD
  bool has_nowait_block_reads = false;  // a file whose reads of one 4 KiB block obey RWF_NOWAIT
};

// Opens what `place` names (disk_place.h) with O_DIRECT and takes the exclusive right of use: a
// lock on its bytes, and O_EXCL on a whole block device; a range of one must not be claimed by
// others, but nothing keeps them from it later. Errors name the place and the way out: no such
// file, in use, no O_DIRECT, beyond the end.
absl::StatusOr<OpenedDisk> OpenDisk(const std::string& place, const DiskOptions& options);

// Whether opening failed because something else holds the disk.
bool IsInUse(const absl::Status& status);
absl::Status InUseError(const std::string& text);

struct FileSpace {
  uint64_t size_bytes = 0;  // of the file system, without what is reserved for root
  uint64_t free_bytes = 0;
  uint64_t unallocated_bytes = 0;  // of the file
};
// None: it is not a file, or its file system reports no size.
std::optional<FileSpace> SpaceOfFile(const std::string& place);

// Whether ext4 knows where this byte of the file lies. If not, a read sleeps for the extent tree in
// spite of RWF_NOWAIT; the kernel drops such knowledge under memory pressure. It never waits.
bool IsExtentCached(const OpenedDisk& disk, uint64_t file_offset_bytes);

// By how much its file or device is larger now than when it was opened; 0 of a range, and if that
// cannot be learnt. It asks the kernel only, so it does not wait for a drive that hangs.
uint64_t GrownBytesOf(const OpenedDisk& disk);

// Makes a file for a store, durably: written with zeroes, or only as long if `sparse` (for tests:
// appends into merely allocated extents cost half as much again, design 4.1). `progress` is told
// how many bytes are done, now and then. An unfinished file is removed.
absl::Status CreateDiskFile(const std::string& path, uint64_t size_bytes, bool sparse,
                            const std::function<void(uint64_t done_bytes)>& progress = {});

}  // namespace storpool::env
