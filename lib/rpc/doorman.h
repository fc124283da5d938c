// Says who has come to metadata's gRPC port, by his connection and his headers. What he may do is
// decided elsewhere (lib/api/roles.h).
//
// Always holds: a key that came in the clear is none; only a member is believed that he speaks for
// somebody else. Any thread.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "absl/status/status.h"
#include "lib/base/digest.h"
#include "storpool/v1/metadata.pb.h"

namespace grpc {
class ServerContextBase;
}  // namespace grpc

namespace storpool::rpc {

class Doorman {
 public:
  struct Cluster {
    Digest secret_key;
    std::string uuid;  // as bytes
    std::string file;  // its path on this machine
  };
  struct Connection {
    std::string from;
    bool is_secured = false;
  };

  explicit Doorman(Cluster cluster);

  // What gRPC reads from `fd` from now on comes by this connection.
  void OnConnection(int fd, Connection connection);

  std::shared_ptr<const metadata::Visitor> Identify(const grpc::ServerContextBase& context) const;
  // If a call ends for want of a key: tells which one fits, so that who may read it finds it.
  void ShowWay(const absl::Status& outcome, grpc::ServerContextBase& context) const;

 private:
  Connection ConnectionOf(const std::string& peer) const;
  // `digest` is that of `word`.
  bool IsToken(const std::string& word, const std::string& digest) const;

  const Cluster cluster_;
  const std::string member_word_;
  mutable std::mutex mutex_;
  // By gRPC's name of the peer. Descriptors are used again, so this does not grow.
  std::map<std::string, Connection> connections_;
  // Of the last token whose seal was right: a control plane comes with the same one all day.
  mutable std::string sealed_digest_;
};

}  // namespace storpool::rpc
