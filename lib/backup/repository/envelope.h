// What surrounds every object: a version, compression, optional encryption, and a checksum
// (docs/internals/backup-format.md).
//
// Invariants: an object opens only under the name that it was sealed for. Damage is never taken for
// a wrong key or a newer format, nor the reverse, because damaged objects get replaced.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "lib/env/entropy.h"

namespace storpool::backup {

inline constexpr size_t kPlainBytesMax = size_t{64} << 20;

// `key` is the secret of the repository; empty: it is not encrypted.
absl::StatusOr<std::string> Seal(const std::string& name, std::string_view plain,
                                 const std::string& key, env::Entropy& entropy);

// kDataLoss: damaged. kPermissionDenied: another key. kUnimplemented: a newer format.
absl::StatusOr<std::string> Unseal(const std::string& name, std::string stored,
                                   const std::string& key);
// Tells that error from a store's refusal.
bool IsWrongKey(const absl::Status& status);

}  // namespace storpool::backup
