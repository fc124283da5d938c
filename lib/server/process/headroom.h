// Checks that the process can afford to start servers. Reactors, gRPC and RocksDB abort if they
// cannot get their first descriptors or threads, so a shortage is turned into an error beforehand.
#pragma once

#include <cstddef>

#include "absl/status/status.h"

namespace storpool::server {

// Briefly takes what so many servers need to start. kUnavailable names the limit to raise.
absl::Status CheckHeadroom(size_t servers);

}  // namespace storpool::server
