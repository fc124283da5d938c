#include "lib/server/listeners/encryption.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/tls/certificate_check.h"
#include "lib/env/tls/tls_network.h"

namespace storpool::server {

absl::StatusOr<Encryption> ParseEncryption(std::string_view text) {
  if (text.empty() || text == "auto") return Encryption::kAuto;
  if (text == "control") return Encryption::kControl;
  if (text == "data") return Encryption::kData;
  if (text == "strict") return Encryption::kStrict;
  return absl::InvalidArgumentError(absl::StrCat(
      "encryption \"", std::string(text), "\" is not understood: auto, control, data or strict"));
}

WireMode WireModeOf(Encryption encryption) {
  return encryption == Encryption::kStrict ? WireMode::kRequired
         : encryption == Encryption::kData ? WireMode::kOutgoing
                                           : WireMode::kOff;
}

std::shared_ptr<HostKeyring> MakeKeyring(const embed::ClusterFile& cluster, Encryption encryption,
                                         const std::string& state_folder, env::LogSink& log) {
  return std::make_shared<HostKeyring>(
      cluster, HostKeyring::Options{state_folder, WireModeOf(encryption), /*may_block=*/false, &log,
                                    /*drops_retired=*/true});
}

absl::StatusOr<rpc::Key> MemberKey(const embed::ClusterFile& cluster,
                                   std::shared_ptr<const Keyring> keyring, Encryption encryption,
                                   const std::string& authority_path) {
  absl::StatusOr<std::string> authority = std::string();
  if (!authority_path.empty()) authority = env::LoadAuthorities(authority_path);
  if (!authority.ok()) return authority.status();
  // Only a cluster that requires authentication can have rotated its secret.
  const bool was_locked = embed::WasMadeLocked(cluster) || embed::KeysOf(cluster).back().number > 1;
  rpc::Key key = rpc::Key::OfMember(std::move(keyring), *authority);
  key.authority_path = authority_path;
  key.takes_clear = encryption == Encryption::kAuto && authority_path.empty() && !was_locked;
  return key;
}

absl::StatusOr<rpc::Key> MemberKey(const embed::ClusterFile& cluster,
                                   const std::string& state_folder, Encryption encryption,
                                   const std::string& authority_path) {
  return MemberKey(cluster,
                   std::make_shared<HostKeyring>(cluster, HostKeyring::Options{state_folder}),
                   encryption, authority_path);
}

std::unique_ptr<env::Network> DataNetwork(env::Network& inner,
                                          const std::shared_ptr<const Keyring>& keyring) {
  using Begins = env::TlsStream::Begins;
  return std::make_unique<env::TlsNetwork>(
      inner, env::CredentialsFor(keyring, env::TlsCredentials::OfMembers), [keyring] {
        const WireMode wire = keyring->keys().wire;
        return env::TlsNetwork::Policy{
            wire == WireMode::kRequired ? Begins::kAtOnce : Begins::kIfPeerDoes,
            wire != WireMode::kOff};
      });
}

}  // namespace storpool::server
