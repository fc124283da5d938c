// Whether a volume gets a file system, and how (design 9.11).
//
// Always holds: one is made only where the client has said that no block holds data, or where the
// first block is the mark that was written after it said so. The one write that makes it a file
// system takes the mark away: whenever and wherever this is cut off, the next call knows.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "lib/csi/host.h"

namespace storpool::csi {

struct FileSystemWish {
  std::string volume_id;
  std::string asked;  // empty: whichever is there
  std::string usual;  // for a blank volume then
  std::string mkfs_options;
  bool read_only = false;
};

struct FileSystem {
  std::string type;
  bool is_new = false;
};

// The one that the device has, or gets now.
absl::StatusOr<FileSystem> FindOrMakeFileSystem(Host& host, HeldDevice& device,
                                                const FileSystemWish& wish);

// Before a mount for writing: what can be mended without a question is.
absl::Status CheckFileSystem(Host& host, const HeldDevice& device, const FileSystemWish& wish,
                             const std::string& type);
// To the size of its device.
absl::Status GrowFileSystem(Host& host, const HeldDevice& device, const Mount& writable);

}  // namespace storpool::csi
