// The keys of a host's disks: what setup does about them, and whether the node can read them.
//
// Invariant: only UseDiskKey changes anything.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "lib/host/daemons.h"
#include "lib/host/plan.h"

namespace storpool::host {

// Chooses the keys of the plan, which has its disks. `inherited` is the cluster's protection;
// `configured` the value of STORPOOL_NODE_DISK_KEY.
absl::Status PlanDiskKeys(const HostLayout& layout, const HostSetupOptions& options,
                          const DiskProtection& inherited, const std::string& configured,
                          HostPlan& plan);
// Once the plan has its ids: every key can be read, the disks' own also by the node.
absl::Status CheckDiskKeys(const HostLayout& layout, const HostPlan& plan, HostDaemons& daemons);
// Fails if `options` ask a host that is set up for keys that it does not have.
absl::Status CheckHasKeys(const HostConfig& config, const HostSetupOptions& options);

// Fails if the disk is encrypted, and none of `sources` has its key.
absl::Status CheckDiskWouldOpen(const std::string& path, const std::string& sources);

// Lets the node use `source` for this disk and for new ones, besides the keys that it has.
absl::Status UseDiskKey(const HostLayout& layout, const HostConfig& config,
                        const std::string& source, uint16_t disk, HostDaemons& daemons);

}  // namespace storpool::host
