// api::JoinSupport for a real metadata daemon.
//
// Invariant: probes run on threads of their own, so a firewall never stalls the reactor.
#pragma once

#include <memory>
#include <string>

#include "lib/api/join_support.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/reactor.h"

namespace storpool::server {

// `folder` is the daemon's directory. `reactor` outlives the result.
std::unique_ptr<api::JoinSupport> MakeJoinSupport(const std::string& folder,
                                                  std::shared_ptr<const Keyring> keyring,
                                                  env::Reactor& reactor);

}  // namespace storpool::server
