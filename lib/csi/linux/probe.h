// The liveness check of a running driver: CSI's Probe call, made from another process.
//
// Invariant: the result depends on neither metadata nor the client, which a restart of the driver
// would not repair.
#pragma once

#include <string>

#include "absl/status/status.h"

namespace storpool::csi {

// Waits up to 10 seconds for the driver at the unix socket `path`.
absl::Status ProbeDriver(const std::string& path);

}  // namespace storpool::csi
