#include "lib/rpc/key.h"

#include "lib/api/keys.h"
#include "lib/env/tls/identity.h"

namespace storpool::rpc {

Key Key::OfMember(const Digest& secret_key, const std::string& authority) {
  Key key;
  key.word = api::MemberWord(secret_key);
  key.authority = authority.empty() ? env::ListenerAuthority(secret_key) : authority;
  if (authority.empty()) key.host = kHostForMembers;
  key.is_member = true;
  return key;
}

}  // namespace storpool::rpc
