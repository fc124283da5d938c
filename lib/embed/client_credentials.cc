#include "lib/embed/client_credentials.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/tls/certificate_check.h"
#include "lib/env/tls/identity.h"
#include "lib/server/listeners/encryption.h"
#include "lib/server/listeners/restricted_keyring.h"

namespace storpool::embed {
namespace {

absl::Status CheckFitsRestrictedHost(const ClientServerOptions& options) {
  const auto refuse = [](const std::string& what) {
    return absl::InvalidArgumentError("this host is restricted, so " + what);
  };
  if (options.id.value() != options.cluster.host.client) {
    return refuse(absl::StrCat("its only client id is ", options.cluster.host.client));
  }
  if (options.nbd_tls == "cluster") {
    return refuse(
        "it cannot issue itself a certificate for NBD; give --nbd_tls a directory of certificates, "
        "or a key file");
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ClientCredentials> ClientCredentials::Of(const ClientServerOptions& options) {
  SP_ASSIGN_OR_RETURN(const server::Encryption encryption,
                      server::ParseEncryption(options.encryption));
  if (!options.cluster.is_restricted()) {
    const auto keyring =
        server::MakeKeyring(options.cluster, encryption, options.state_folder, *options.log);
    SP_ASSIGN_OR_RETURN(const rpc::Key key,
                        server::MemberKey(options.cluster, keyring, encryption, options.authority));
    return ClientCredentials{keyring, key};
  }
  SP_RETURN_IF_ERROR(CheckFitsRestrictedHost(options));
  const auto keyring = std::make_shared<server::RestrictedKeyring>(
      options.cluster, options.state_folder, server::WireModeOf(encryption), options.log);
  rpc::Key key = keyring->KeyForMetadata();
  if (!options.authority.empty()) {
    SP_ASSIGN_OR_RETURN(key.authority, env::LoadAuthorities(options.authority));
    key.authority_path = options.authority;
    key.host.clear();
  }
  return ClientCredentials{keyring, key,
                           [keyring](const HostKey& given) { keyring->Follow(given); }};
}

absl::StatusOr<env::CredentialsSource> ClientCredentials::ForNbd(
    const ClientServerOptions& options) const {
  if (options.nbd_tls != "cluster") return env::CredentialsAt(options.nbd_tls);
  SP_ASSIGN_OR_RETURN(
      const auto shown,
      env::ServerCertificate::Make(
          {.keyring = keyring,
           .name = absl::StrCat("client ", options.id.value(), " of ", options.cluster.name),
           .log = options.log}));
  return env::CredentialsFor(keyring, [shown](const ClusterKeys& keys) {
    return env::TlsCredentials::Showing(shown, env::ListenerAuthorities(keys.accepted()));
  });
}

}  // namespace storpool::embed
