#include "lib/rpc/key.h"

#include <algorithm>
#include <ctime>
#include <fstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "lib/api/keys.h"
#include "lib/env/tls/certificate_check.h"
#include "lib/env/tls/identity.h"

namespace storpool::rpc {

std::string ReadToken(const std::string& path) {
  std::string token;
  std::ifstream(path) >> token;
  return std::ranges::all_of(token, absl::ascii_isgraph) ? token : "";
}

Key Key::OfMember(const Digest& secret_key, const std::string& authority) {
  return OfMember(std::make_shared<FixedKeyring>(secret_key), authority);
}

Key Key::OfMember(std::shared_ptr<const Keyring> keyring, const std::string& authority) {
  const Digest secret_key = keyring->keys().used.key;
  Key key;
  key.word = api::MemberWord(secret_key);
  key.authority = authority.empty() ? env::ListenerAuthority(secret_key) : authority;
  if (authority.empty()) key.host = kHostForMembers;
  key.is_member = true;
  key.keyring = std::move(keyring);
  return key;
}

std::string Key::CurrentAuthority() const {
  if (!authority_path.empty()) return env::LoadAuthorities(authority_path).value_or(authority);
  if (follow_authority) return follow_authority();
  if (keyring == nullptr || host.empty()) return authority;
  const ClusterKeys keys = keyring->keys();
  const bool is_unchanged = !keys.also_accepted && api::MemberWord(keys.used.key) == word;
  return is_unchanged ? authority : env::ListenerAuthorities(keys.accepted());
}

std::string Key::WordFor(std::string_view certificate) const {
  if (keyring == nullptr) {
    const std::string token = token_path.empty() ? "" : ReadToken(token_path);
    return token.empty() ? word : token;
  }
  const std::vector<ClusterKey> keys = keyring->keys().accepted();
  std::string words = api::MemberWord(keys.front().key);
  if (keys.size() == 1) return words;
  if (!host.empty()) {
    const absl::Status is_new = env::CheckCertificate(
        certificate, env::ListenerAuthority(keys.back().key), host, std::time(nullptr));
    if (!is_new.ok() && !absl::IsOutOfRange(is_new)) return words;
  }
  return words + "," + api::MemberWord(keys.back().key);
}

}  // namespace storpool::rpc
