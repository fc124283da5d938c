// How a client proves who it is: by the cluster secret, or as a restricted host.
#pragma once

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "lib/embed/client_server.h"
#include "lib/env/tls/tls_network.h"
#include "lib/rpc/key.h"
#include "lib/server/listeners/host_keyring.h"
#include "storpool/v1/control.pb.h"

namespace storpool::embed {

struct ClientCredentials {
  // Refuses the options that a restricted host cannot have.
  static absl::StatusOr<ClientCredentials> Of(const ClientServerOptions& options);
  // For options.nbd_tls.
  absl::StatusOr<env::CredentialsSource> ForNbd(const ClientServerOptions& options) const;

  std::shared_ptr<server::OrderedKeyring> keyring;
  rpc::Key key;                                               // for metadata
  std::function<void(const HostKey&)> on_host_key = nullptr;  // of a restricted host
};

}  // namespace storpool::embed
