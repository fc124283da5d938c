// Connects the load generator to a volume through a front end, as a guest or a program would.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "tests/bench/measure.h"
#include "tests/bench/rows.h"

namespace storpool::bench {

// Both create the volume. The connection lives as long as the result, and `cluster` outlives it.

// `route` is kNbd, kIscsi or kVhost.
absl::StatusOr<Measurement::OnDevice> ConnectAsGuest(BenchCluster& cluster, Route route,
                                                     const std::string& volume);
absl::StatusOr<Measurement::OnDevice> ConnectByLibrary(BenchCluster& cluster,
                                                       const std::string& volume);

}  // namespace storpool::bench
