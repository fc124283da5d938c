// Whole reads and writes of files, with errors in the classes that ObjectStore defines.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace storpool::backup {

// "cannot ACTION PATH: reason". Never kNotFound.
absl::Status FileError(int error, const char* action, const std::string& path);

// kDataLoss if the file is larger.
absl::StatusOr<std::string> ReadWhole(int fd, const std::string& path, size_t bytes_max);
absl::Status WriteWhole(int fd, const std::string& path, uint64_t offset, std::string_view bytes);

// Makes the file `temporary`, which is open as `fd`, durable under the name `path`.
absl::Status PublishFile(int fd, const std::string& temporary, const std::string& path);
// Makes the name of a file or directory durable.
absl::Status SyncName(const std::string& path);

}  // namespace storpool::backup
