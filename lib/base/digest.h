// SHA-256 and the keyed digest (HMAC) by which a peer proves that it knows the cluster secret, to
// metadata (Register) and to other members (Hello). The secret itself never travels.
#pragma once

#include <openssl/sha.h>

#include <array>
#include <cstdint>
#include <span>
#include <string_view>

namespace storpool {

using Digest = std::array<uint8_t, 32>;

// Allocates nothing, so the data path may use it.
class Sha256 {
 public:
  Sha256();
  void Add(std::span<const uint8_t> bytes);
  void Add(std::string_view text);
  Digest Finish();  // Once.

 private:
  SHA256_CTX context_;
};

// HMAC-SHA-256.
Digest KeyedDigest(std::span<const uint8_t> key, std::string_view message);

// What is kept of a cluster secret, and the key of its proofs.
Digest SecretKey(std::string_view secret);
// The proof for a nonce; compare with EqualDigests.
Digest ProofOf(std::span<const uint8_t> secret_key, std::string_view nonce);
// In a time that does not depend on where they differ.
bool EqualDigests(std::span<const uint8_t> a, std::span<const uint8_t> b);

inline std::string_view AsText(const Digest& digest) {
  return {reinterpret_cast<const char*>(digest.data()), digest.size()};
}

}  // namespace storpool
