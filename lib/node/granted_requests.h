// The grants that a restricted host has shown on one connection, and whether they cover a request
// (docs/internals/restricted-hosts.md).
//
// Invariants: only a grant with a valid seal for this host counts. A request stays on the chain
// table of its lineage, because only there does a detach fence its session.
#pragma once

#include <cstdint>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "lib/base/cluster_keys.h"
#include "lib/model/chain_config.h"
#include "lib/model/grant.h"
#include "lib/wire/messages.h"

namespace storpool::node {

// All errors say what the host has done. kResourceExhausted is the only one that its own software
// can cause, on a connection that has lasted long.
class GrantedRequests {
 public:
  explicit GrantedRequests(HostIdentity host) : host_(host) {}

  absl::Status Add(const wire::Grant& shown, const ClusterKeys& keys);

  // `config`: what the chain's head here has adopted; nullptr if there is none.
  absl::Status Check(const wire::WriteRequest& write, const model::ChainConfig* config) const;
  absl::Status Check(const wire::ReadRequest& read) const;
  absl::Status Check(const wire::WriteClaim& claim) const;

 private:
  const HostIdentity host_;
  absl::flat_hash_map<model::GrantKey, TableId> reads_;  // Neither is iterated.
  absl::flat_hash_map<Session, model::Grant> writes_;
};

}  // namespace storpool::node
