#include "lib/env/tls/tls_credentials.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/base/hex.h"
#include "lib/base/host_keys.h"
#include "lib/env/tls/openssl_objects.h"

namespace storpool::env {
namespace {

std::string NameOfKey(const ClusterKey& key) {
  return key.number == 1 ? "storpool member" : absl::StrCat("storpool member ", key.number);
}

std::string DataPathKey(const Digest& key) {
  return std::string(AsText(KeyedDigest(key, "the key of the data path")));
}

// Empty unless `name` is that of a restricted host's key under one of the secrets.
std::string DataPathKeyOfHost(const std::string& name, const std::vector<ClusterKey>& secrets) {
  const std::vector<std::string> words = absl::StrSplit(name, ' ');
  HostIdentity host;
  if (words.size() != 4 || !absl::SimpleAtoi(words[1], &host.client) ||
      !absl::SimpleAtoi(words[2], &host.serial) || host.serial == 0) {
    return "";
  }
  for (const ClusterKey& secret : secrets) {
    if (name == NameOfHostKey(host, secret.number)) return DataPathKey(HostKeyOf(secret, host));
  }
  return "";
}

int ChooseHttp2(SSL*, const uint8_t** chosen, uint8_t* chosen_bytes, const uint8_t* offered,
                unsigned offered_bytes, void*) {
  static constexpr uint8_t kHttp2[] = {2, 'h', '2'};
  uint8_t* common = nullptr;
  if (SSL_select_next_proto(&common, chosen_bytes, offered, offered_bytes, kHttp2, sizeof kHttp2) !=
      OPENSSL_NPN_NEGOTIATED) {
    return SSL_TLSEXT_ERR_NOACK;
  }
  *chosen = common;
  return SSL_TLSEXT_ERR_OK;
}

absl::Status Unusable(const std::string& path) {
  const char* reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return absl::InvalidArgumentError(
      absl::StrCat("TLS: ", path, " cannot be used: ", reason == nullptr ? "unknown" : reason));
}

absl::Status IsReadable(const std::string& path) {
  if (std::ifstream(path).good()) return absl::OkStatus();
  return absl::NotFoundError(absl::StrCat("TLS: ", path, " cannot be read"));
}

}  // namespace

TlsCredentials::TlsCredentials(bool verifies_peers)
    : context_(SSL_CTX_new(TLS_method())), verifies_peers_(verifies_peers) {
  SP_CHECK(context_ != nullptr);
  SSL_CTX_set_min_proto_version(context_, TLS1_2_VERSION);
  SSL_CTX_set_app_data(context_, this);
  // Nothing is resumed: each connection is judged by the credentials of its time.
  SSL_CTX_set_session_cache_mode(context_, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context_, 0);
  SSL_CTX_set_options(context_, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  // Nobody is asked for the password of a key: the terminal would hold up the reactor.
  SSL_CTX_set_default_passwd_cb(context_, [](char*, int, int, void*) { return -1; });
}

TlsCredentials::~TlsCredentials() { SSL_CTX_free(context_); }

absl::StatusOr<std::shared_ptr<const TlsCredentials>> TlsCredentials::Load(const std::string& path,
                                                                           bool verifies_peers) {
  ERR_clear_error();
  const std::shared_ptr<TlsCredentials> credentials(new TlsCredentials(verifies_peers));
  std::error_code ignored;
  const absl::Status status = std::filesystem::is_directory(path, ignored)
                                  ? credentials->LoadCertificates(path)
                                  : credentials->LoadKeys(path);
  if (!status.ok()) return status;
  return credentials;
}

std::shared_ptr<const TlsCredentials> TlsCredentials::Showing(
    std::shared_ptr<ServerCertificate> certificate, const std::string& authority) {
  const std::shared_ptr<TlsCredentials> made(new TlsCredentials(!authority.empty()));
  certificate->ShowBy(made->context_);
  made->certificate_ = std::move(certificate);
  SSL_CTX_set_alpn_select_cb(made->context_, ChooseHttp2, nullptr);
  if (authority.empty()) return made;
  const Certificates signers = ReadCertificates(authority);
  for (int i = 0; i < sk_X509_num(signers.get()); ++i) {
    X509* const signer = sk_X509_value(signers.get(), i);
    SP_CHECK(X509_STORE_add_cert(SSL_CTX_get_cert_store(made->context_), signer) == 1 &&
             SSL_CTX_add_client_CA(made->context_, signer) == 1);
  }
  SSL_CTX_set_verify(made->context_, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  return made;
}

std::shared_ptr<const TlsCredentials> TlsCredentials::OfMembers(const ClusterKeys& keys) {
  const std::shared_ptr<TlsCredentials> made(new TlsCredentials(false));
  if (keys.host.serial == 0) {
    made->secrets_ = keys.accepted();
    for (const ClusterKey& key : made->secrets_) made->keys_[NameOfKey(key)] = DataPathKey(key.key);
    made->offered_ = NameOfKey(keys.used);
  } else {
    made->offered_ = NameOfHostKey(keys.host, keys.used.number);
    made->keys_[made->offered_] = DataPathKey(keys.used.key);
  }
  SSL_CTX_set_min_proto_version(made->context_, TLS1_3_VERSION);
  SP_CHECK(SSL_CTX_set_ciphersuites(made->context_, "TLS_AES_128_GCM_SHA256") == 1);
  SSL_CTX_set_psk_server_callback(made->context_, &TlsCredentials::FindKey);
  SSL_CTX_set_psk_client_callback(made->context_, &TlsCredentials::OfferKey);
  return made;
}

absl::Status TlsCredentials::LoadCertificates(const std::string& folder) {
  const std::string certificate = folder + "/server-cert.pem";
  const std::string key = folder + "/server-key.pem";
  const std::string authority = folder + "/ca-cert.pem";
  SP_RETURN_IF_ERROR(IsReadable(certificate));
  if (SSL_CTX_use_certificate_chain_file(context_, certificate.c_str()) != 1) {
    return Unusable(certificate);
  }
  SP_RETURN_IF_ERROR(IsReadable(key));
  if (SSL_CTX_use_PrivateKey_file(context_, key.c_str(), SSL_FILETYPE_PEM) != 1) {
    return Unusable(key);
  }
  std::error_code ignored;
  const auto type = std::filesystem::symlink_status(authority, ignored).type();
  verifies_peers_ = verifies_peers_ || type != std::filesystem::file_type::not_found;
  if (!verifies_peers_) return absl::OkStatus();
  SP_RETURN_IF_ERROR(IsReadable(authority));
  if (SSL_CTX_load_verify_locations(context_, authority.c_str(), nullptr) != 1) {
    return Unusable(authority);
  }
  SSL_CTX_set_client_CA_list(context_, SSL_load_client_CA_file(authority.c_str()));
  SSL_CTX_set_verify(context_, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  return absl::OkStatus();
}

absl::Status TlsCredentials::LoadKeys(const std::string& path) {
  SP_RETURN_IF_ERROR(IsReadable(path));
  std::ifstream file(path);
  std::string line;
  for (int number = 1; std::getline(file, line); ++number) {
    const absl::string_view text = absl::StripAsciiWhitespace(line);
    if (text.empty() || text[0] == '#') continue;
    const size_t colon = text.rfind(':');
    const absl::string_view hex = colon == absl::string_view::npos ? "" : text.substr(colon + 1);
    const std::string key = ParseHex({hex.data(), hex.size()}).value_or("");
    if (colon == 0 || key.empty() || key.size() > PSK_MAX_PSK_LEN) {
      return absl::InvalidArgumentError(absl::StrCat("TLS: ", path, ", line ", number,
                                                     ": a key is NAME:HEX, as psktool writes it"));
    }
    keys_[std::string(text.substr(0, colon))] = key;
  }
  if (keys_.empty()) {
    return absl::InvalidArgumentError(absl::StrCat("TLS: ", path, " has no keys"));
  }
  SSL_CTX_set_psk_server_callback(context_, &TlsCredentials::FindKey);
  return absl::OkStatus();
}

unsigned TlsCredentials::FindKey(SSL* ssl, const char* name, unsigned char* key,
                                 unsigned key_bytes_max) {
  const auto* self = static_cast<const TlsCredentials*>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)));
  const auto found = self->keys_.find(name);
  const std::string bytes =
      found != self->keys_.end() ? found->second : DataPathKeyOfHost(name, self->secrets_);
  if (bytes.empty() || bytes.size() > key_bytes_max) return 0;
  // The handshake goes on with the first key that is found, or fails.
  if (auto* used = static_cast<std::string*>(SSL_get_app_data(ssl))) *used = name;
  std::ranges::copy(bytes, key);
  return static_cast<unsigned>(bytes.size());
}

unsigned TlsCredentials::OfferKey(SSL* ssl, const char* /*hint*/, char* name,
                                  unsigned name_bytes_max, unsigned char* key,
                                  unsigned key_bytes_max) {
  const auto* self = static_cast<const TlsCredentials*>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)));
  if (name_bytes_max <= self->offered_.size()) return 0;
  *std::ranges::copy(self->offered_, name).out = '\0';
  return FindKey(ssl, name, key, key_bytes_max);
}

CredentialsSource CredentialsFor(
    std::shared_ptr<const Keyring> keyring,
    std::function<std::shared_ptr<const TlsCredentials>(const ClusterKeys&)> make) {
  struct Cache {
    std::mutex mutex;
    ClusterKeys keys;
    std::shared_ptr<const TlsCredentials> credentials;
  };
  return [keyring = std::move(keyring), make = std::move(make), cache = std::make_shared<Cache>()] {
    const ClusterKeys keys = keyring->keys();
    const std::lock_guard lock(cache->mutex);
    if (cache->credentials == nullptr || !keys.HasSecretsOf(cache->keys)) {
      cache->keys = keys;
      cache->credentials = make(keys);
    }
    return cache->credentials;
  };
}

absl::StatusOr<CredentialsSource> CredentialsAt(const std::string& path) {
  const auto usable = TlsCredentials::Load(path);
  if (!usable.ok()) return usable.status();
  return [path = path, verifies_peers = (*usable)->verifies_peers()] {
    return TlsCredentials::Load(path, verifies_peers);
  };
}

}  // namespace storpool::env
