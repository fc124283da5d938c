// Keeps one restricted host supplied with its key, and with sealed grants and lines for what is
// attached to it (docs/internals/restricted-hosts.md).
//
// Invariant: a grant is for a session that the state has granted, and names only the layers that
// this session reads.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "lib/base/cluster_keys.h"
#include "lib/control/link.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/model/grant.h"

namespace storpool::metadata {

class GrantIssuer {
 public:
  GrantIssuer(const Context& context, HostIdentity host, control::Peer& link)
      : context_(context), host_(host), link_(link) {}

  // Sends what the host lacks. Nothing in restore mode, whose state may be outdated.
  void SendNews(const ClusterKeys& keys);
  bool HasSent(const ClusterKeys& keys) const { return keys_ && keys_->HasSecretsOf(keys); }

 private:
  void SendKey(const ClusterKeys& keys);

  const Context& context_;
  const HostIdentity host_;
  control::Peer& link_;
  // What it has been sent, and still needs.
  std::optional<ClusterKeys> keys_;
  std::set<model::Grant> grants_;
  std::map<uint64_t, uint32_t> line_versions_;
};

// Of the metadata daemon.
ClusterKeys KeysOfLeader(const Context& context);

}  // namespace storpool::metadata
