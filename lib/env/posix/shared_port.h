// Lets several reactors accept connections at one TCP port (lib/base/reactor_address.h).
//
// Reactor 0 owns the socket. It waits for the first byte of each connection, which may name another
// reactor, and passes the descriptor on; from then on the reactors share nothing. A connection to a
// reactor that does not listen is closed.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "lib/env/log_sink.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/stream.h"

namespace storpool::env {

class SharedPort {
 public:
  // Any thread. The reactors outlive the listener of reactor 0, and run no turn after the port has
  // been destroyed.
  SharedPort(const std::vector<PosixReactor*>& reactors, LogSink* log);
  ~SharedPort();

  // For that reactor's thread. It takes one listener at a time.
  Network& network(size_t reactor);

 private:
  class ReactorNetwork;
  class PortListener;
  std::vector<std::unique_ptr<ReactorNetwork>> networks_;
};

}  // namespace storpool::env
