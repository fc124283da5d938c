// Carries the talk with metadata over gRPC, at metadata's end: every stream of a node or client
// becomes a control::Peer on metadata's reactor.
//
// gRPC's threads never touch metadata's state: each message is posted to the reactor, in order.
// Invariant: PeerHandler hears of a peer exactly once, then of its messages, then at most once that
// it is gone; a Peer is deleted only after that.
#pragma once

#include <functional>

#include "lib/control/link.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/rpc/authenticator.h"
#include "lib/rpc/unary_service.h"

namespace storpool::rpc {

class ControlService final : public UnaryService {
 public:
  // Who is let in: while the cluster is locked, only members.
  struct Access {
    const Authenticator& authenticator;
    std::function<bool()> is_locked;  // on the reactor
    env::LogSink& refusals;
  };

  // All must outlive the gRPC server that this service is registered with, and its last posts.
  ControlService(env::Reactor& reactor, control::PeerHandler& handler, Access access);

 private:
  const Access access_;
};

}  // namespace storpool::rpc
