#include "lib/env/tls/sealing.h"

#include <openssl/err.h>
#include <openssl/evp.h>

#include "lib/base/check.h"
#include "lib/env/tls/openssl_objects.h"

namespace storpool::env {
namespace {

Key PrivateKeyOf(const Digest& bytes) {
  Key key(EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, nullptr, bytes.data(), bytes.size()));
  SP_CHECK(key != nullptr);
  return key;
}

}  // namespace

std::string Seal(const Digest& key, std::string_view text, Entropy& entropy) {
  Digest nonce;
  entropy.Fill(nonce);
  return SealWithNonce(key, text, nonce);
}

Digest PublicKeyOf(const Digest& private_key) {
  Digest public_key;
  size_t size = public_key.size();
  SP_CHECK(EVP_PKEY_get_raw_public_key(PrivateKeyOf(private_key).get(), public_key.data(), &size) ==
           1);
  return public_key;
}

absl::StatusOr<Digest> AgreeOnSecret(const Digest& private_key, const Digest& public_key) {
  const Key own = PrivateKeyOf(private_key);
  const Key peer(
      EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, nullptr, public_key.data(), public_key.size()));
  const Owned<EVP_PKEY_CTX, EVP_PKEY_CTX_free> context(EVP_PKEY_CTX_new(own.get(), nullptr));
  SP_CHECK(peer != nullptr && context != nullptr);
  Digest secret;
  size_t size = secret.size();
  if (EVP_PKEY_derive_init(context.get()) == 1 &&
      EVP_PKEY_derive_set_peer(context.get(), peer.get()) == 1 &&
      EVP_PKEY_derive(context.get(), secret.data(), &size) == 1) {
    return secret;
  }
  ERR_clear_error();
  return absl::InvalidArgumentError("this is not the public half of a key");
}

}  // namespace storpool::env
