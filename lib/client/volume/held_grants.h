// The sealed grants and lines that metadata has given to a restricted host, which it shows to nodes
// (docs/internals/restricted-hosts.md).
//
// Invariant: a request is sent only on a connection that has been shown its grant.
#pragma once

#include "absl/container/btree_map.h"
#include "absl/functional/function_ref.h"
#include "lib/client/volume/node_connections.h"
#include "lib/model/grant.h"
#include "lib/wire/messages.h"
#include "storpool/v1/control.pb.h"

namespace storpool::client {

class HeldGrants {
 public:
  void Take(ClientId client, const Grants& grants);
  // Drops those of sessions that are over. A session for which `is_open` holds keeps them.
  void KeepFor(const AttachmentsSection& attachments,
               absl::FunctionRef<bool(const Session&)> is_open);

  // False: there is no such grant. The lines that bring it then restart the request.
  bool Show(const model::GrantKey& key, NodeConnection& to) const {
    return to.shown_grants().contains(key) || ShowFirst(key, to);
  }
  void Teach(LineageId lineage, NodeConnection& to) const;

 private:
  bool ShowFirst(const model::GrantKey& key, NodeConnection& to) const;

  absl::btree_map<model::GrantKey, wire::Grant> grants_;
  absl::btree_map<LineageId, wire::SealedLine> lines_;
};

}  // namespace storpool::client
