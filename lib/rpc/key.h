// A caller's credentials for metadata, and the CA by which the caller verifies metadata.
//
// Always holds: the key itself travels only over TLS, to who has shown the right certificate.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "lib/base/cluster_keys.h"

namespace storpool::rpc {

// Members ask for this name, so whatever address leads them to metadata will do.
inline constexpr char kHostForMembers[] = "storpool-metadata.invalid";

// An empty one is none: who has it speaks in the clear.
struct Key {
  // Of who has the cluster file. `authority`: as below; empty for the cluster's own.
  static Key OfMember(const Digest& secret_key, const std::string& authority = "");
  static Key OfMember(std::shared_ptr<const Keyring> keyring, const std::string& authority = "");

  // `authority`, as it is after any rotation.
  std::string CurrentAuthority() const;
  // `word` likewise, for a verified server that has shown this certificate. During a rotation the
  // old CA may be in the wrong hands, so its servers never get the word of the new secret.
  std::string WordFor(std::string_view certificate) const;

  std::string word;       // a token, or what members say
  std::string authority;  // that has signed metadata's certificate, in PEM form
  std::string host;       // that the certificate is for; empty: that of the address
  // Dates of certificates do not keep a member out: volumes would stand still for a wrong clock.
  bool is_member = false;
  // Metadata may be of a release without TLS: then it is spoken to in the clear, without the key.
  bool takes_clear = false;
  std::string says;  // who he is, for the audit log
  std::shared_ptr<const Keyring> keyring = nullptr;  // of a member
};

}  // namespace storpool::rpc
