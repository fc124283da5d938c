// Chooses a host's address and checks its ports.
//
// Invariant: nothing here outlasts the call, except the listeners that are returned.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/posix/descriptor.h"
#include "lib/rpc/admin_client.h"

namespace storpool::host {

std::string Endpoint(const std::string& ip, int port);
bool IsLoopbackIp(const std::string& ip);

// `given`, if it is this host's. Otherwise the IP address from which this host reaches `peer`, or
// without a peer its only one, or that of its default route.
absl::StatusOr<std::string> ChooseAddress(const std::string& given, const std::string& peer);

// Listens at all addresses, which shows that they are free and lets the cluster probe them.
absl::StatusOr<std::vector<std::unique_ptr<env::Descriptor>>> OccupyPorts(
    const std::vector<std::string>& addresses);

// Fails unless this host reaches every running daemon that it will talk to. Waits for those that
// are only starting.
absl::Status CheckReachesCluster(rpc::AdminClient& admin, bool needs_etcd);
absl::Status BlockedError(const std::vector<std::string>& addresses);

}  // namespace storpool::host
