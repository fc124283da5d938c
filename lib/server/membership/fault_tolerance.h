// Describes whether metadata would keep its quorum after losing one more daemon or etcd member, and
// what the operator should do first. Pure.
#pragma once

#include <string>

#include "storpool/v1/admin.pb.h"

namespace storpool::server {

// Fills `outlook`, `stands_still` and `warnings` from the daemons and members in `answer`.
void AddFaultTolerance(MetadataStatusAnswer& answer);

// What to do before upgrading etcd, or empty. Not a warning: distributions ship these versions.
std::string EtcdUpgradeNote(const MetadataStatusAnswer& answer);

}  // namespace storpool::server
