// How a server proves itself, and its peers: by certificates, or by keys that both sides have.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/tls/server_certificate.h"

struct ssl_ctx_st;
struct ssl_st;

namespace storpool::env {

class TlsCredentials {
 public:
  // `path` is a folder with server-cert.pem, server-key.pem and, if peers must show a certificate,
  // ca-cert.pem, which has to have signed it; or a file of keys, "NAME:HEX" a line. Errors name the
  // file and what is wrong with it. `verifies_peers`: they did before, so a ca-cert.pem that is
  // gone, if only for a moment, is an error.
  static absl::StatusOr<std::shared_ptr<const TlsCredentials>> Load(const std::string& path,
                                                                    bool verifies_peers = false);
  // A server that shows `certificate`, and agrees to HTTP/2. Peers need one signed by a CA in
  // `authority`, in PEM form, unless that is empty.
  static std::shared_ptr<const TlsCredentials> Showing(
      std::shared_ptr<ServerCertificate> certificate, const std::string& authority);
  // Either end of a connection between two that have the cluster's secret, or between one
  // of those and a restricted host. Knows no dates.
  static std::shared_ptr<const TlsCredentials> OfMembers(const ClusterKeys& keys);
  TlsCredentials(const TlsCredentials&) = delete;
  TlsCredentials& operator=(const TlsCredentials&) = delete;
  ~TlsCredentials();

  ssl_ctx_st* context() const { return context_; }
  bool verifies_peers() const { return verifies_peers_; }

 private:
  explicit TlsCredentials(bool verifies_peers);
  absl::Status LoadCertificates(const std::string& folder);
  absl::Status LoadKeys(const std::string& path);
  static unsigned FindKey(ssl_st* ssl, const char* name, unsigned char* key,
                          unsigned key_bytes_max);
  static unsigned OfferKey(ssl_st* ssl, const char* hint, char* name, unsigned name_bytes_max,
                           unsigned char* key, unsigned key_bytes_max);

  std::shared_ptr<ServerCertificate> certificate_;
  ssl_ctx_st* context_;
  bool verifies_peers_;                      // by their certificates
  std::map<std::string, std::string> keys_;  // by name
  std::vector<ClusterKey> secrets_;          // from which those of restricted hosts derive
  std::string offered_;                      // the name of the key that a client uses
};

// Asked for each connection, so that what has been renewed counts at once.
using CredentialsSource = std::function<absl::StatusOr<std::shared_ptr<const TlsCredentials>>()>;

// Calls `make` at first, and again whenever the secrets of `keyring` have changed. Any thread.
CredentialsSource CredentialsFor(
    std::shared_ptr<const Keyring> keyring,
    std::function<std::shared_ptr<const TlsCredentials>(const ClusterKeys&)> make);

// Of a path as TlsCredentials::Load takes it. Says at once what is wrong with it.
absl::StatusOr<CredentialsSource> CredentialsAt(const std::string& path);

}  // namespace storpool::env
