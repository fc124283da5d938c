// Remembers the certificates with which peers connect to a TLS server, to warn before they expire.
//
// Invariants: only certificates with a trusted signature are recorded, and a bounded number. It
// never changes the result of a handshake. Any thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "lib/env/tls/tls_credentials.h"

struct x509_store_ctx_st;

namespace storpool::env {

class PeerCertificates {
 public:
  static constexpr int64_t kWarningSeconds = int64_t{30} * 24 * 3600;

  struct Peer {
    std::string name;
    int64_t expires_seconds = 0;  // since 1970
    auto operator<=>(const Peer&) const = default;
  };

  // The same credentials, with their handshakes recorded here. This outlives their streams.
  CredentialsSource Watch(CredentialsSource source);

  // Those that have expired or will within kWarningSeconds, soonest first. A certificate without a
  // connection is forgotten after that long, or once a later one of its name has been used instead.
  std::vector<Peer> Expiring(int64_t now_seconds);

 private:
  struct Use {
    uint64_t last_handshake = 0;  // its number
    int64_t last_seen_seconds = 0;
  };
  static int Verify(x509_store_ctx_st* store, void* self);
  void Record(x509_store_ctx_st& store);

  std::mutex mutex_;
  std::weak_ptr<const TlsCredentials> watched_;
  uint64_t handshakes_ = 0;
  std::map<Peer, std::shared_ptr<Use>> uses_;  // Each open connection holds a reference.
};

}  // namespace storpool::env
