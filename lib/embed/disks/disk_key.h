// The keys of encrypted disks. Each disk has a random key, which its header holds sealed with a
// key-encryption key. That comes from a source: a file, "credential:NAME" for a credential of
// systemd, or "command:PROGRAM" for what a program prints. "public:HEX", the public half of a
// recovery key, can seal the recovery slot, but opens nothing.
//
// Invariant: no key appears in an error. Calls block; any thread.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "lib/base/digest.h"
#include "lib/chunkstore/key_area.h"
#include "lib/env/entropy.h"
#include "lib/env/tls/xts_cipher.h"
#include "lib/server/config/cluster_file.h"

namespace storpool::embed {

// The key-encryption key that `source` gives for this disk.
absl::StatusOr<Digest> ReadDiskKey(const std::string& source, const chunkstore::KeyHeader& disk);
// Of several, separated by commas: the one that new disks get.
inline std::string FirstKeySource(const std::string& sources) {
  return sources.substr(0, sources.find(','));
}
// The same source, valid in any working directory.
std::string AbsoluteKeySource(const std::string& source);
// Names a key that ReadDiskKey has given, and reveals nothing of it.
std::string FingerprintOf(const Digest& key);
// Writes a new random key, unless the file exists.
absl::Status CreateKeyFileIfMissing(const std::string& path, env::Entropy& entropy);

// The public half of a key that ReadDiskKey has given.
Digest PublicHalfOf(const Digest& key);
// That of a source which gives every disk of the cluster the same key; kFailedPrecondition if not.
absl::StatusOr<Digest> ReadPublicHalf(const std::string& source, const ClusterUuid& cluster);
// "public:HEX"; empty for none.
std::string PublicKeySource(std::string_view public_half);

// Seals `disk_key` into a slot of `header`, with the key of `source`.
absl::Status SealDiskKey(const env::XtsKey& disk_key, const std::string& source,
                         chunkstore::KeySlot slot, chunkstore::KeyHeader& header,
                         env::Entropy& entropy);
// Tries each of `sources`, which are separated by commas. kPermissionDenied says what is wrong with
// each.
absl::StatusOr<env::XtsKey> UnsealDiskKey(const chunkstore::KeyArea& area,
                                          const std::string& sources);
inline bool OpensDisk(const chunkstore::KeyHeader& keys, const std::string& sources) {
  return UnsealDiskKey({{keys, keys}}, sources).ok();
}
env::DiskCiphers CiphersOf(const env::XtsKey& disk_key);

}  // namespace storpool::embed
