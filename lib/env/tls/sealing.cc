#include "lib/env/tls/sealing.h"

#include <openssl/err.h>
#include <openssl/evp.h>

#include <cstdint>
#include <limits>
#include <memory>

#include "lib/base/check.h"
#include "lib/env/tls/openssl_objects.h"

namespace storpool::env {
namespace {

// Sealed: a nonce, drawn anew each time; the text; and what proves both.
constexpr int kNonceBytes = 12;
constexpr int kProofBytes = 16;

using Context = std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)>;

const uint8_t* BytesOf(std::string_view text) {
  return reinterpret_cast<const uint8_t*>(text.data());
}
uint8_t* BytesOf(std::string& text, size_t from) {
  return reinterpret_cast<uint8_t*>(text.data()) + from;
}

Key PrivateKeyOf(const Digest& bytes) {
  Key key(EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, nullptr, bytes.data(), bytes.size()));
  SP_CHECK(key != nullptr);
  return key;
}

}  // namespace

std::string Seal(const Digest& key, std::string_view text, Entropy& entropy) {
  SP_CHECK(text.size() < size_t{std::numeric_limits<int>::max()});
  std::string sealed(kNonceBytes + text.size() + kProofBytes, '\0');
  entropy.Fill({BytesOf(sealed, 0), kNonceBytes});
  const Context context(EVP_CIPHER_CTX_new(), &EVP_CIPHER_CTX_free);
  int size = 0;
  SP_CHECK(context != nullptr &&
           EVP_EncryptInit_ex(context.get(), EVP_aes_256_gcm(), nullptr, key.data(),
                              BytesOf(sealed, 0)) == 1 &&
           EVP_EncryptUpdate(context.get(), BytesOf(sealed, kNonceBytes), &size, BytesOf(text),
                             static_cast<int>(text.size())) == 1 &&
           EVP_EncryptFinal_ex(context.get(), BytesOf(sealed, kNonceBytes), &size) == 1 &&
           EVP_CIPHER_CTX_ctrl(context.get(), EVP_CTRL_GCM_GET_TAG, kProofBytes,
                               BytesOf(sealed, kNonceBytes + text.size())) == 1);
  return sealed;
}

absl::StatusOr<std::string> Unseal(const Digest& key, std::string_view sealed) {
  const absl::Status wrong = absl::UnauthenticatedError("it was sealed with another key");
  if (sealed.size() < kNonceBytes + kProofBytes ||
      sealed.size() > size_t{std::numeric_limits<int>::max()}) {
    return wrong;
  }
  const std::string_view middle =
      sealed.substr(kNonceBytes, sealed.size() - kNonceBytes - kProofBytes);
  std::string proof(sealed.substr(sealed.size() - kProofBytes));
  std::string text(middle.size() + 1, '\0');  // never empty, so that there is a place for it
  const Context context(EVP_CIPHER_CTX_new(), &EVP_CIPHER_CTX_free);
  int size = 0;
  SP_CHECK(context != nullptr && EVP_DecryptInit_ex(context.get(), EVP_aes_256_gcm(), nullptr,
                                                    key.data(), BytesOf(sealed)) == 1);
  if (EVP_DecryptUpdate(context.get(), BytesOf(text, 0), &size, BytesOf(middle),
                        static_cast<int>(middle.size())) != 1 ||
      EVP_CIPHER_CTX_ctrl(context.get(), EVP_CTRL_GCM_SET_TAG, kProofBytes, proof.data()) != 1 ||
      EVP_DecryptFinal_ex(context.get(), BytesOf(text, middle.size()), &size) != 1) {
    return wrong;
  }
  text.resize(middle.size());
  return text;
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
