// Keeps the Secrets by which new hosts, the CSI controller and Prometheus reach the cluster. The
// pod of the leading metadata daemon does this. Blocks.
//
// Invariant: everything in them can be made again, and is replaced when it is missing or invalid.
#pragma once

#include "absl/status/status.h"
#include "lib/host/layout.h"
#include "lib/kubernetes/api.h"

namespace storpool::kubernetes {

// `roster`: as last read, with this host's cluster as the chosen one. A failure with one Secret
// does not hold up the others.
absl::Status PublishSecrets(Api& api, Secret& roster, rpc::AdminClient& admin,
                            const host::HostConfig& config, const MetadataStatusAnswer& metadata);

}  // namespace storpool::kubernetes
