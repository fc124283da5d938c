// Hosts, for storpoolctl and the dashboard.
#pragma once

#include <string>

#include "lib/json/json.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::json {

// "up", "degraded", "down", "removing" or "removed".
std::string StatusWordOf(const HostInfo& info);
// "leader", "follower", "down", or empty.
std::string MetadataRoleOf(const HostInfo& info);

Json JsonOf(const HostInfo& info);

}  // namespace storpool::json
