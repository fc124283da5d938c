// A caller's credentials for metadata, and the CA by which the caller verifies metadata.
//
// Invariant: credentials are sent only over TLS, to a server with a valid certificate.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "lib/base/cluster_keys.h"

namespace storpool::rpc {

// Members ask for this name, so whatever address leads them to metadata will do.
inline constexpr char kHostForMembers[] = "storpool-metadata.invalid";

// Empty if the file has none.
std::string ReadToken(const std::string& path);

// An empty key means no credentials and no TLS.
struct Key {
  // For a holder of the cluster file. `authority`: as below; empty for the cluster's own.
  static Key OfMember(const Digest& secret_key, const std::string& authority = "");
  static Key OfMember(std::shared_ptr<const Keyring> keyring, const std::string& authority = "");

  // `authority`, as it is after any rotation or change of its file.
  std::string CurrentAuthority() const;
  // `word` likewise, for a verified server that has shown this certificate. During a rotation the
  // old CA may be in the wrong hands, so its servers never get the word of the new secret.
  std::string WordFor(std::string_view certificate) const;

  std::string word;       // a token, or a member's credential
  std::string authority;  // that has signed metadata's certificate, in PEM form
  std::string host;       // that the certificate is for; empty: that of the address
  // Members accept expired certificates, so that a wrong clock cannot stop I/O.
  bool is_member = false;
  // Metadata may be of a release without TLS: then the connection is plain, without the key.
  bool takes_clear = false;
  std::string says;                                  // the caller's name, for the audit log
  std::shared_ptr<const Keyring> keyring = nullptr;  // of a member
  // If set, `authority` and `word` are read anew from these files, and kept while those are
  // unusable.
  std::string authority_path = "", token_path = "";
  std::function<std::string()> follow_authority = nullptr;  // if set, it replaces `authority`
};

}  // namespace storpool::rpc
