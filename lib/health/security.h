// How far the rotation of the cluster secret and encryption on the wire are.
#pragma once

#include <string>

#include "lib/health/findings.h"
#include "lib/health/hosts.h"

namespace storpool::health {

// As in SecurityStatusAnswer.disks.
DiskProtection ProtectionOf(const metadata::Leader& leader);
// All but the generation.
SecurityStatusAnswer SecurityStatusOf(const HostsView& view);
// "the new secret is not yet accepted on host a, host b". Some member must be pending.
std::string DescribeRotation(const SecurityStatusAnswer& status);
// Also counts unencrypted connections into `answer`.
Findings OfSecurity(const HostsView& view, StatusAnswer& answer);

}  // namespace storpool::health
