// The key of a restricted host, which any holder of the cluster secret can derive, and the MAC that
// it and all seals are made with (docs/internals/restricted-hosts.md).
//
// Invariant: each use of the MAC has its own purpose, so no result can stand for another.
#pragma once

#include <string>
#include <string_view>

#include "lib/base/cluster_keys.h"
#include "lib/base/digest.h"

namespace storpool {

// HMAC-SHA-256. `purpose` has no zero byte.
Digest Seal(const Digest& key, std::string_view purpose, std::string_view message);
// In a time that does not depend on where they differ.
bool IsSameSeal(const Digest& one, const Digest& other);

Digest HostKeyOf(const ClusterKey& key, const HostIdentity& host);

// Under which TLS finds the host key that derives from the secret of this number.
inline constexpr std::string_view kHostKeyNamePrefix = "host ";
std::string NameOfHostKey(const HostIdentity& host, uint32_t secret_number);

}  // namespace storpool
