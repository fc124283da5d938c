// The admin commands over gRPC: each call is posted to metadata's reactor and answered from there.
// A call whose caller goes, or whose server stops, waits for nothing any more.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "lib/api/commands.h"
#include "lib/env/reactor.h"
#include "lib/rpc/authenticator.h"
#include "lib/rpc/call_budget.h"
#include "lib/rpc/unary_service.h"

namespace storpool::rpc {

metadata::Caller CallerOf(const UnaryCall& call, const Authenticator& authenticator);

// Serves every method of storpool.Admin in service.proto. Commands that come from another daemon
// are answered here or refused, never passed on: so none goes in a circle.
class AdminService final : public UnaryService {
 public:
  // Decides, on the reactor, whether a request of this type from this caller is parsed at all.
  using Screen = std::function<absl::Status(const google::protobuf::Message& empty_request,
                                            const metadata::Caller& caller)>;

  // Of all metadata daemons; called on the reactor.
  using Addresses = std::function<std::vector<std::string>()>;

  // Whether another daemon may lead, unknown to this one; called on the reactor.
  using MayBeDeposed = std::function<bool()>;

  // All outlive the gRPC server that this service is registered with.
  AdminService(env::Reactor& reactor, api::Commands& commands, const Authenticator& authenticator,
               Screen screen = nullptr, Addresses addresses = nullptr,
               MayBeDeposed may_be_deposed = nullptr);

 private:
  // On the reactor. `request` and `answer` are empty ones.
  absl::StatusOr<CallBudget::Charge> Parse(const grpc::ByteBuffer& bytes,
                                           const metadata::Caller& caller,
                                           google::protobuf::Message& request);
  void Run(UnaryCall& call, google::protobuf::Message& request,
           const std::shared_ptr<google::protobuf::Message>& answer);
  void AddBackup();
  void AddWatch();

  env::Reactor& reactor_;
  api::Commands& commands_;
  const Authenticator& authenticator_;
  const Screen screen_;
  const Addresses addresses_;
  const MayBeDeposed may_be_deposed_;
  CallBudget budget_;
};

}  // namespace storpool::rpc
