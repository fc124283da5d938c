// A network whose streams are secured by TLS, or can be.
#pragma once

#include <memory>
#include <string_view>
#include <utility>

#include "lib/env/stream.h"
#include "lib/env/tls/tls_stream.h"

namespace storpool::env {

class TlsNetwork final : public Network {
 public:
  // `inner` outlives it and its streams. `secures_own`: those that begin here; else they are the
  // streams of `inner` themselves.
  TlsNetwork(Network& inner, CredentialsSource credentials, TlsStream::Begins accepted,
             bool secures_own = false)
      : inner_(inner),
        credentials_(std::move(credentials)),
        accepted_(accepted),
        secures_own_(secures_own) {}

  absl::StatusOr<std::unique_ptr<Listener>> Listen(std::string_view address,
                                                   Acceptor acceptor) override;
  std::unique_ptr<Stream> Connect(std::string_view address, StreamHandler* handler) override;

 private:
  Network& inner_;
  const CredentialsSource credentials_;
  const TlsStream::Begins accepted_;
  const bool secures_own_;
};

}  // namespace storpool::env
