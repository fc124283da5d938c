// The admin commands over gRPC: each call is posted to metadata's reactor and answered from there.
// A call whose caller goes, or whose server stops, waits for nothing any more.
#pragma once

#include <memory>

#include "lib/api/commands.h"
#include "lib/env/reactor.h"
#include "lib/rpc/authenticator.h"
#include "lib/rpc/unary_service.h"

namespace storpool::rpc {

// Serves every method of storpool.Admin in service.proto. Commands that come from another daemon
// are answered here or refused, never passed on: so none goes in a circle.
class AdminService final : public UnaryService {
 public:
  // All outlive the gRPC server that this service is registered with.
  AdminService(env::Reactor& reactor, api::Commands& commands, const Authenticator& authenticator);

 private:
  // On the reactor. `answer` is an empty one.
  void Run(UnaryCall& call, const std::shared_ptr<google::protobuf::Message>& answer);
  void AddBackup();
  void AddWatch();

  env::Reactor& reactor_;
  api::Commands& commands_;
  const Authenticator& authenticator_;
};

}  // namespace storpool::rpc
