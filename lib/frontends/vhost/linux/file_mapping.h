// Maps a file that another process controls.
//
// Invariant: truncating the file does not kill this process. A SIGBUS handler replaces the mapping
// with private memory and marks it lost; other bus errors go to the handler that was there before.
#pragma once

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "lib/frontends/vhost/passed_file.h"

namespace storpool::vhost {

// Use and destroy the result on the calling thread only.
absl::StatusOr<std::unique_ptr<SharedMemory>> MapFile(int fd, uint64_t offset_bytes,
                                                      uint64_t size_bytes);

}  // namespace storpool::vhost
