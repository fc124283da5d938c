#include "lib/base/sealed_text.h"

#include <openssl/evp.h>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>

#include "lib/base/check.h"

namespace storpool {
namespace {

// Sealed: the nonce, the encrypted text, and the tag.
constexpr int kNonceBytes = 12;
constexpr int kProofBytes = 16;

using Context = std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)>;

const uint8_t* BytesOf(std::string_view text) {
  return reinterpret_cast<const uint8_t*>(text.data());
}
uint8_t* BytesOf(std::string& text, size_t from) {
  return reinterpret_cast<uint8_t*>(text.data()) + from;
}

}  // namespace

std::string SealWithNonce(const Digest& key, std::string_view text, const Digest& nonce) {
  SP_CHECK(text.size() < size_t{std::numeric_limits<int>::max()});
  std::string sealed(kNonceBytes + text.size() + kProofBytes, '\0');
  std::copy_n(nonce.begin(), kNonceBytes, BytesOf(sealed, 0));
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

}  // namespace storpool
