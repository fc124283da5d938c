// Undoes a host's setup, so that it can join a cluster again.
//
// Invariant: nothing is destroyed. The disks are not touched, and the files are moved aside.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "lib/host/layout.h"

namespace storpool::host {

// Asks the cluster.
absl::StatusOr<bool> IsStillMember(const HostLayout& layout, const HostConfig& config,
                                   int64_t timeout_ms);

// Refused while the cluster may count on this host, unless `force`. Returns the directory that has
// the files now; empty if there were none.
absl::StatusOr<std::string> LeaveCluster(const HostLayout& layout, bool force);

}  // namespace storpool::host
