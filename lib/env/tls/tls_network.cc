#include "lib/env/tls/tls_network.h"

namespace storpool::env {

absl::StatusOr<std::unique_ptr<Listener>> TlsNetwork::Listen(std::string_view address,
                                                             Acceptor acceptor) {
  return inner_.Listen(
      address,
      [acceptor = std::move(acceptor), credentials = credentials_,
       policy = policy_](std::unique_ptr<Stream> stream) mutable -> StreamHandler* {
        auto secured =
            std::make_unique<TlsStream>(std::move(stream), credentials, policy().accepted);
        TlsStream* const handler = secured.get();
        StreamHandler* const taken = acceptor(std::move(secured));
        if (taken == nullptr) return nullptr;
        handler->SetHandler(taken);
        return handler;
      });
}

std::unique_ptr<Stream> TlsNetwork::Connect(std::string_view address, StreamHandler* handler) {
  if (!policy_().secures_own) return inner_.Connect(address, handler);
  return std::make_unique<TlsStream>(inner_, address, credentials_, handler);
}

}  // namespace storpool::env
