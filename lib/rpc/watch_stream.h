// Watch: one answer to Changes after the other, to a caller who only reads.
//
// What holds: each answer begins where the one before ended, also if another daemon leads by then;
// so the caller misses nothing, and notices nothing. The first answer comes at once, others at
// least every `wait_seconds`. Deletes itself when gRPC is done with it.
#pragma once

#include <grpcpp/support/server_callback.h>

#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/api/commands.h"
#include "lib/env/reactor.h"
#include "lib/metadata/leader/core/caller.h"
#include "lib/rpc/call_budget.h"

namespace storpool::rpc {

class WatchStream final : public grpc::ServerWriteReactor<ChangesAnswer> {
 public:
  // Fills the request, on the reactor.
  using Parse = std::function<absl::StatusOr<CallBudget::Charge>(const metadata::Caller& caller,
                                                                 ChangesRequest& request)>;

  // On a thread of gRPC. Both outlive the server.
  WatchStream(env::Reactor& reactor, api::Commands& commands, Parse parse,
              std::shared_ptr<const metadata::Visitor> visitor);

  void OnWriteDone(bool ok) override;
  void OnCancel() override { present_.reset(); }
  void OnDone() override { delete this; }

 private:
  // On the reactor.
  void Ask();
  void Take(absl::StatusOr<ChangesAnswer> answer);
  void End(const absl::Status& why);

  env::Reactor& reactor_;
  api::Commands& commands_;
  CallBudget::Charge charge_;
  uint32_t wait_seconds_ = 0;
  ChangesRequest request_;  // what is asked next
  ChangesAnswer answer_;    // being sent
  std::shared_ptr<const bool> present_ = std::make_shared<const bool>(true);
  const metadata::Caller caller_;
  std::unique_ptr<env::Timer> again_;  // there is no leader now
};

}  // namespace storpool::rpc
