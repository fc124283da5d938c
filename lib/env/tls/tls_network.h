// A network whose streams are secured by TLS, or can be.
#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "lib/env/stream.h"
#include "lib/env/tls/tls_stream.h"

namespace storpool::env {

class TlsNetwork final : public Network {
 public:
  struct Policy {
    TlsStream::Begins accepted = TlsStream::Begins::kWhenTold;
    bool secures_own = false;  // those that begin here; else they are streams of `inner` itself
  };

  // `inner` outlives it and its streams. `policy` is asked for each stream.
  TlsNetwork(Network& inner, CredentialsSource credentials, std::function<Policy()> policy)
      : inner_(inner), credentials_(std::move(credentials)), policy_(std::move(policy)) {}
  TlsNetwork(Network& inner, CredentialsSource credentials, TlsStream::Begins accepted,
             bool secures_own = false)
      : TlsNetwork(inner, std::move(credentials), [=] {
          return Policy{accepted, secures_own};
        }) {}

  absl::StatusOr<std::unique_ptr<Listener>> Listen(std::string_view address,
                                                   Acceptor acceptor) override;
  std::unique_ptr<Stream> Connect(std::string_view address, StreamHandler* handler) override;

 private:
  Network& inner_;
  const CredentialsSource credentials_;
  const std::function<Policy()> policy_;
};

}  // namespace storpool::env
