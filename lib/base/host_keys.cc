#include "lib/base/host_keys.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool {

Digest Seal(const Digest& key, std::string_view purpose, std::string_view message) {
  const std::string text = std::string(purpose).append(1, '\0').append(message);
  Digest seal;
  SP_CHECK(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                reinterpret_cast<const uint8_t*>(text.data()), text.size(), seal.data(),
                nullptr) != nullptr);
  return seal;
}

bool IsSameSeal(const Digest& one, const Digest& other) {
  return CRYPTO_memcmp(one.data(), other.data(), one.size()) == 0;
}

Digest HostKeyOf(const ClusterKey& key, const HostIdentity& host) {
  return Seal(key.key, "the key of a restricted host", absl::StrCat(host.client, " ", host.serial));
}

std::string NameOfHostKey(const HostIdentity& host, uint32_t secret_number) {
  return absl::StrCat(std::string(kHostKeyNamePrefix), host.client, " ", host.serial, " ",
                      secret_number);
}

}  // namespace storpool
