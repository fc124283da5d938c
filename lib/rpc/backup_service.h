// storpool.Backups over gRPC. Each call runs on metadata's reactor as admin commands of its caller.
#pragma once

#include "lib/api/commands.h"
#include "lib/env/reactor.h"
#include "lib/rpc/admin_service.h"

namespace storpool::rpc {

class BackupService final : public UnaryService {
 public:
  // All outlive the gRPC server that this service is registered with.
  BackupService(env::Reactor& reactor, api::Commands& commands, const Authenticator& authenticator,
                AdminService::Screen screen);

 private:
  template <class Request>
  void Add(const char* path);
  template <class Request>
  void Run(UnaryCall& call);

  env::Reactor& reactor_;
  api::Commands& commands_;
  const Authenticator& authenticator_;
  const AdminService::Screen screen_;
  CallBudget budget_;
};

}  // namespace storpool::rpc
