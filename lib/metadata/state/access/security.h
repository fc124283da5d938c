// Rules of tokens and encryption that the state shares with the leader.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

inline bool HasExpired(const AccessToken& token, int64_t now_seconds) {
  return token.expires_seconds() != 0 && now_seconds >= token.expires_seconds();
}

// The step of encryption on the wire that follows; the present one if the setting is reached.
WireEncryption NextWireStep(const SecurityRecord& security);

// `member` is "node 3" or "client 7". It has registered, so it has the secret in use.
void NoLongerLeftBehind(Records& r, const std::string& member);

// Fails if the disk is not encrypted, and one of its placement groups demands that.
absl::Status CheckDiskEncryption(const Records& r, const DiskRecord& disk);

absl::Status CheckLockedFor(const Records& r, const std::string& what);

// A host that joins knows only the secret in use, whatever its former process has reported.
absl::Status CheckNotRotating(const Records& r);

}  // namespace storpool::metadata
