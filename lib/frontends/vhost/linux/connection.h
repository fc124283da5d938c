// Runs a Session over a Unix socket that carries file descriptors. Reactor thread only.
//
// Invariant: every descriptor received is closed with the connection at the latest.
#pragma once

#include <string>

#include "absl/functional/any_invocable.h"
#include "lib/env/log_sink.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/frontends/vhost/session.h"

namespace storpool::vhost {

class Connection final : private Session::Host, private env::FdHandler {
 public:
  // Takes over `fd`, which was accepted at `path`. `on_closed` must not destroy the connection.
  Connection(env::PosixReactor& reactor, env::LogSink& log, Disk& disk, int fd,
             const std::string& path, absl::AnyInvocable<void()> on_closed);
  ~Connection() override;

  Session& session() { return session_; }
  const std::string& peer() const override { return peer_; }  // "process 4711 at PATH"

 private:
  bool Send(std::span<const uint8_t> bytes) override;
  void Warn(std::string_view text) override;
  void OnClosed(const absl::Status& reason) override;
  void OnEvents(uint32_t) override;

  env::PosixReactor& reactor_;
  env::LogSink& log_;
  env::Descriptor socket_;
  const std::string peer_;
  absl::AnyInvocable<void()> on_closed_;
  Session session_;
};

}  // namespace storpool::vhost
