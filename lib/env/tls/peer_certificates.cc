#include "lib/env/tls/peer_certificates.h"

#include <openssl/ssl.h>

#include <algorithm>
#include <ctime>
#include <iterator>
#include <utility>

#include "lib/base/check.h"
#include "lib/env/tls/openssl_objects.h"

namespace storpool::env {
namespace {

constexpr size_t kPeerCertificatesMax = 4096;

void ReleaseReference(void*, void* reference, CRYPTO_EX_DATA*, int, long, void*) {
  delete static_cast<std::shared_ptr<void>*>(reference);
}

// Until the connection is freed.
void HoldReference(SSL* ssl, std::shared_ptr<void> reference) {
  static const int index = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, ReleaseReference);
  SP_CHECK(SSL_set_ex_data(ssl, index, new std::shared_ptr<void>(std::move(reference))) == 1);
}

}  // namespace

CredentialsSource PeerCertificates::Watch(CredentialsSource source) {
  return [this, source = std::move(source)] {
    auto credentials = source();
    const std::lock_guard lock(mutex_);
    // Once for each context, which another thread may be using later.
    if (credentials.ok() && watched_.lock() != *credentials) {
      SSL_CTX_set_cert_verify_callback((*credentials)->context(), Verify, this);
      watched_ = *credentials;
    }
    return credentials;
  };
}

int PeerCertificates::Verify(X509_STORE_CTX* store, void* self) {
  const bool valid = X509_verify_cert(store) == 1;
  // OpenSSL checks the dates of the peer's certificate after all signatures.
  if (valid || (X509_STORE_CTX_get_error(store) == X509_V_ERR_CERT_HAS_EXPIRED &&
                X509_STORE_CTX_get_error_depth(store) == 0)) {
    static_cast<PeerCertificates*>(self)->Record(*store);
  }
  return valid ? 1 : 0;
}

void PeerCertificates::Record(X509_STORE_CTX& store) {
  const X509* certificate = X509_STORE_CTX_get0_cert(&store);
  const Peer peer = {OwnerOf(*certificate), SecondsOf(X509_get0_notAfter(certificate))};
  const std::lock_guard lock(mutex_);
  if (uses_.size() >= kPeerCertificatesMax && !uses_.contains(peer)) return;
  const std::shared_ptr<Use>& use = uses_.try_emplace(peer, std::make_shared<Use>()).first->second;
  *use = {++handshakes_, std::time(nullptr)};
  void* ssl = X509_STORE_CTX_get_ex_data(&store, SSL_get_ex_data_X509_STORE_CTX_idx());
  HoldReference(static_cast<SSL*>(ssl), use);
}

std::vector<PeerCertificates::Peer> PeerCertificates::Expiring(int64_t now_seconds) {
  const std::lock_guard lock(mutex_);
  std::vector<Peer> expiring;
  for (auto it = uses_.begin(); it != uses_.end();) {
    const auto& [peer, use] = *it;
    const auto later = std::next(it);
    const bool replaced = later != uses_.end() && later->first.name == peer.name &&
                          later->second->last_handshake > use->last_handshake;
    if (use.use_count() > 1) {
      use->last_seen_seconds = now_seconds;
    } else if (replaced || now_seconds - use->last_seen_seconds > kWarningSeconds) {
      it = uses_.erase(it);
      continue;
    }
    if (peer.expires_seconds - now_seconds <= kWarningSeconds) expiring.push_back(peer);
    ++it;
  }
  std::ranges::sort(expiring, {}, &Peer::expires_seconds);
  return expiring;
}

}  // namespace storpool::env
