#include "lib/base/digest.h"

#include <openssl/crypto.h>

#include <algorithm>

namespace storpool {

// Their replacements in EVP allocate, and fail once the process has begun to exit.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
Sha256::Sha256() { SHA256_Init(&context_); }

void Sha256::Add(std::span<const uint8_t> bytes) {
  SHA256_Update(&context_, bytes.data(), bytes.size());
}

void Sha256::Add(std::string_view text) { SHA256_Update(&context_, text.data(), text.size()); }

Digest Sha256::Finish() {
  Digest digest;
  SHA256_Final(digest.data(), &context_);
  return digest;
}
#pragma GCC diagnostic pop

Digest KeyedDigest(std::span<const uint8_t> key, std::string_view message) {
  std::array<uint8_t, 64> block = {};
  if (key.size() > block.size()) {
    Sha256 shorter;
    shorter.Add(key);
    const Digest d = shorter.Finish();
    std::copy(d.begin(), d.end(), block.begin());
  } else {
    std::copy(key.begin(), key.end(), block.begin());
  }
  std::array<uint8_t, 64> inner_key, outer_key;
  for (size_t i = 0; i < block.size(); ++i) {
    inner_key[i] = block[i] ^ 0x36;
    outer_key[i] = block[i] ^ 0x5c;
  }
  Sha256 inner;
  inner.Add(inner_key);
  inner.Add(message);
  Sha256 outer;
  outer.Add(outer_key);
  outer.Add(inner.Finish());
  return outer.Finish();
}

Digest SecretKey(std::string_view secret) {
  Sha256 hash;
  hash.Add("libstorpool cluster secret\n");
  hash.Add(secret);
  return hash.Finish();
}

Digest ProofOf(std::span<const uint8_t> secret_key, std::string_view nonce) {
  return KeyedDigest(secret_key, nonce);
}

bool EqualDigests(std::span<const uint8_t> a, std::span<const uint8_t> b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace storpool
