// The directory that holds the disk files of a run, and its free space.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "tests/bench/cases.h"

namespace storpool::bench {

std::string PlaceFolder(const BenchOptions& options, Place place);
// On tmpfs, no more than the available memory. Prints a note if kExt4 is another file system.
absl::StatusOr<uint64_t> FreeBytes(const std::string& folder, Place place);
absl::Status CheckSpace(const std::string& folder, uint64_t free_bytes, uint64_t wanted_bytes);

}  // namespace storpool::bench
