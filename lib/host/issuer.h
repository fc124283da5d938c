// The cluster that has issued a join token, as a host without credentials reaches it.
//
// Invariant: the token is sent only to a server whose certificate the token's own CA has signed.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/rpc/admin_client.h"

namespace storpool::host {

// Those of the token's addresses that this host reaches. Fails if there are none.
absl::StatusOr<std::vector<std::string>> ReachableAddresses(const JoinToken& token);

absl::StatusOr<std::unique_ptr<rpc::AdminClient>> ConnectToIssuer(
    const JoinToken& token, const std::vector<std::string>& addresses);

}  // namespace storpool::host
