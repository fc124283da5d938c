// TCP and unix sockets. Every stream is one descriptor in the reactor's epoll set: at most one
// receive and, for what was queued, one send in each phase of a turn, so that no peer can starve
// another and many messages cost one system call.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "lib/env/log_sink.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/stream.h"

namespace storpool::env {

// A connection to "host:port#N" begins with this byte plus N. Frames and TLS begin with lower ones.
inline constexpr uint8_t kRouteByteBase = 0x80;

class PosixNetwork : public Network {
 public:
  // The reactor outlives the network and all of its streams. So does `log`, which is told of
  // connections that are refused for lack of descriptors (descriptor_budget.h).
  explicit PosixNetwork(PosixReactor& reactor, LogSink* log = nullptr)
      : reactor_(reactor), log_(log) {}

  // A unix socket that nobody listens on any more is replaced.
  absl::StatusOr<std::unique_ptr<Listener>> Listen(std::string_view address,
                                                   Acceptor acceptor) override;
  std::unique_ptr<Stream> Connect(std::string_view address, StreamHandler* handler) override;

  // Takes over a connected socket that does not block, as if `acceptor` had been listening for it.
  // `peer` is what its peer_address says.
  void Adopt(int fd, std::string peer, Acceptor& acceptor);

 private:
  PosixReactor& reactor_;
  LogSink* const log_;
};

// As PosixNetwork::Listen, for protocols that need more than a stream. The acceptor takes over
// `fd`, which does not block.
using SocketAcceptor = absl::AnyInvocable<void(int fd, std::string peer)>;
absl::StatusOr<std::unique_ptr<Listener>> ListenForSockets(PosixReactor& reactor,
                                                           std::string_view address,
                                                           SocketAcceptor acceptor, LogSink* log);

}  // namespace storpool::env
