#include "lib/server/listeners/encryption.h"

#include "absl/strings/str_cat.h"
#include "lib/env/tls/certificate_check.h"
#include "lib/env/tls/tls_network.h"

namespace storpool::embed {

absl::StatusOr<Encryption> ParseEncryption(std::string_view text) {
  if (text.empty() || text == "auto") return Encryption::kAuto;
  if (text == "control") return Encryption::kControl;
  if (text == "data") return Encryption::kData;
  if (text == "strict") return Encryption::kStrict;
  return absl::InvalidArgumentError(absl::StrCat(
      "encryption \"", std::string(text), "\" is not understood: auto, control, data or strict"));
}

absl::StatusOr<rpc::Key> MemberKey(const ClusterFile& cluster, Encryption encryption,
                                   const std::string& authority_path) {
  absl::StatusOr<std::string> authority = std::string();
  if (!authority_path.empty()) authority = env::LoadAuthorities(authority_path);
  if (!authority.ok()) return authority.status();
  rpc::Key key = rpc::Key::OfMember(SecretKey(cluster.secret), *authority);
  key.takes_clear =
      encryption == Encryption::kAuto && authority_path.empty() && !WasMadeLocked(cluster);
  return key;
}

std::unique_ptr<env::Network> DataNetwork(env::Network& inner, const ClusterFile& cluster,
                                          Encryption encryption) {
  using Begins = env::TlsStream::Begins;
  return std::make_unique<env::TlsNetwork>(
      inner,
      [credentials = env::TlsCredentials::OfMembers(SecretKey(cluster.secret))] {
        return credentials;
      },
      encryption == Encryption::kStrict ? Begins::kAtOnce : Begins::kIfPeerDoes,
      /*secures_own=*/encryption >= Encryption::kData);
}

}  // namespace storpool::embed
