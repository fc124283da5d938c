// env::Addresses of this machine, IPv4 and IPv6.
//
// Always holds: an address that a neighbour or this machine's configuration has is left to them,
// unless it is taken over. Those of loopback are there anyway, and need no rights.
#pragma once

#include <memory>

#include "lib/env/addresses.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"

namespace storpool::env {

class LinuxAddresses final : public Addresses {
 public:
  // Both outlive it and its claims.
  LinuxAddresses(Reactor& reactor, LogSink& log) : reactor_(reactor), log_(log) {}

  std::unique_ptr<Claim> Take(const Wish& wish, Done done) override;

 private:
  Reactor& reactor_;
  LogSink& log_;
};

}  // namespace storpool::env
