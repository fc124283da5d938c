// Describes whether metadata would keep its quorum after losing one more daemon or etcd member, and
// what the operator should do first. Pure.
#pragma once

#include <set>
#include <string>

#include "lib/base/types.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::server {

// Fills `outlook`, `stands_still` and `warnings` from the daemons and members in `answer`.
// `listening`: the addresses of daemons that are missing from the log, but accept connections.
void AddFaultTolerance(MetadataStatusAnswer& answer, const std::set<std::string>& listening = {});
// `round_trip`: from the leader to the etcd member of the daemon with this name.
void AddRoundTripWarning(const std::string& name, Duration round_trip,
                         MetadataStatusAnswer& answer);

// What to do before upgrading etcd, or empty. Not a warning: distributions ship these versions.
std::string EtcdUpgradeNote(const MetadataStatusAnswer& answer);

}  // namespace storpool::server
