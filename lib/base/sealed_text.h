// Authenticated encryption of small texts (AES-256-GCM).
//
// Invariant: the caller never gives one nonce for two different texts under one key.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "lib/base/digest.h"

namespace storpool {

// Uses the first 12 bytes of `nonce`.
std::string SealWithNonce(const Digest& key, std::string_view text, const Digest& nonce);
// kUnauthenticated if it was sealed with another key, or changed.
absl::StatusOr<std::string> Unseal(const Digest& key, std::string_view sealed);

}  // namespace storpool
