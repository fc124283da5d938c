// Reads whole files, and words errors in the classes that ObjectStore defines.
#pragma once

#include <cstddef>
#include <string>

#include "absl/status/statusor.h"

namespace storpool::backup {

// "cannot ACTION PATH: reason". Never kNotFound.
absl::Status FileError(int error, const char* action, const std::string& path);

// kDataLoss if the file is larger.
absl::StatusOr<std::string> ReadWhole(int fd, const std::string& path, size_t bytes_max);

}  // namespace storpool::backup
