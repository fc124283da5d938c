// A text that only who has the key can read or change (AES-256-GCM), and keys for that which
// two key pairs agree on.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "lib/base/digest.h"
#include "lib/base/sealed_text.h"
#include "lib/env/entropy.h"

namespace storpool::env {

std::string Seal(const Digest& key, std::string_view text, Entropy& entropy);
using storpool::Unseal;

// X25519. Any 32 bytes are a private key.
Digest PublicKeyOf(const Digest& private_key);
// What the owner of `public_key` gets with the public half of `private_key`. It fails for the few
// public keys that would give a known result.
absl::StatusOr<Digest> AgreeOnSecret(const Digest& private_key, const Digest& public_key);

}  // namespace storpool::env
