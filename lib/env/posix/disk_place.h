// What names a disk: a block device or a file, whole; or, as PATH@OFFSET+SIZE, a range of its bytes
// (/dev/sdb@0+4T, /dev/sdb@4T+4T), so that one large drive can be several disks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace storpool::env {

struct DiskPlace {
  std::string path;
  uint64_t offset_bytes = 0;
  uint64_t size_bytes = 0;  // 0: all of it

  bool is_range() const { return size_bytes != 0; }
};

// Ranges begin and end at whole MiBs: else an error. What follows an "@" and is no range, belongs
// to the path.
absl::StatusOr<DiskPlace> ParseDiskPlace(const std::string& text);

// The following calls block. They leave out what this process cannot see, as in a container.

// Which bytes of its drive a partition is, or of its backing file a loop device.
std::optional<DiskPlace> ContainerOf(const std::string& path);
// The place as a range of the outermost drive or file, which may reach beyond the end of that.
DiskPlace OutermostOf(const DiskPlace& place);
// Whether the kernel lists partitions of it.
bool HasPartitions(const std::string& path);
// The bytes of the place, or a part of them, in other files and devices. These places need not be
// whole MiBs, and may reach beyond the end.
std::vector<DiskPlace> OtherNamesOf(const DiskPlace& place);
// Asks the kernel to drop the partitions of a table that was overwritten. It may refuse.
void RereadPartitions(const DiskPlace& place);

}  // namespace storpool::env
