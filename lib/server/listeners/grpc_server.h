// A gRPC server behind a gate (lib/rpc/gate.h), which has a thread of its own. Anybody may ask for
// its health; reflection is for who is let in.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/rpc/gate.h"
#include "lib/server/process/reactor_thread.h"

namespace grpc {
class Server;
class Service;
}  // namespace grpc

namespace storpool::server {

class GrpcServer {
 public:
  // What they point to outlives the server.
  struct Options {
    std::string address;  // "host:port", port 0 for any
    std::vector<grpc::Service*> services;
    std::shared_ptr<env::ServerCertificate> certificate;
    rpc::Authenticator* authenticator = nullptr;
    // On a thread of gRPC; may block.
    std::function<bool(const metadata::Visitor& visitor)> may_reflect;
    env::LogSink* refusals = nullptr;
  };

  // Errors name the address and the way out.
  static absl::StatusOr<std::unique_ptr<GrpcServer>> Start(const Options& options);
  // Breaks the streams that stand and waits for gRPC's threads.
  ~GrpcServer();

  // With the port that was taken.
  const std::string& address() const { return address_; }
  // Does not wait.
  void CloseConnections();

 private:
  explicit GrpcServer(std::unique_ptr<grpc::Server> server);

  const std::unique_ptr<grpc::Server> server_;
  std::string address_;
  ReactorThread thread_;
  std::unique_ptr<rpc::Gate> gate_;  // on that thread
};

}  // namespace storpool::server
