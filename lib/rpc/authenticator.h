// Authenticates gRPC callers from their TLS connection and request headers. Authorization is in
// lib/api/roles.h. Thread-safe.
//
// Invariant: credentials sent without TLS are rejected, and only a cluster member may call on
// behalf of another caller.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "lib/base/cluster_keys.h"
#include "storpool/v1/metadata.pb.h"

namespace grpc {
class ServerContextBase;
}  // namespace grpc

namespace storpool::rpc {

class Authenticator {
 public:
  struct Cluster {
    std::shared_ptr<const Keyring> keyring = std::make_shared<FixedKeyring>(Digest());
    // Whether a token has the cluster's seal.
    std::function<bool(std::string_view token)> is_sealed = [](std::string_view) { return false; };
    std::string uuid = "";  // as bytes
    std::string file = "";  // its path on this machine
  };
  struct Connection {
    std::string from;
    bool is_secured = false;
  };

  explicit Authenticator(Cluster cluster);

  // What gRPC reads from `fd` from now on comes by this connection.
  void OnConnection(int fd, Connection connection);

  std::shared_ptr<const metadata::Visitor> Identify(const grpc::ServerContextBase& context) const;
  // If a call ends for want of a key: tells which one fits, so that who may read it finds it.
  void ShowWay(const absl::Status& outcome, grpc::ServerContextBase& context) const;

 private:
  Connection ConnectionOf(const std::string& peer) const;
  bool IsMember(const std::string& words) const;
  // `digest` is that of `word`.
  bool IsToken(const std::string& word, const std::string& digest) const;

  const Cluster cluster_;
  mutable std::mutex mutex_;
  // By gRPC's name of the peer. Descriptors are used again, so this does not grow.
  std::map<std::string, Connection> connections_;
  // Of the last token whose seal was right: a control plane comes with the same one all day.
  mutable std::string sealed_digest_;
};

}  // namespace storpool::rpc
