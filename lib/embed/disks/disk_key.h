// The keys of encrypted disks. Each disk has a random key, which its header holds sealed with a
// key-encryption key. That comes from a source: a file, "credential:NAME" for a credential of
// systemd, or "command:PROGRAM" for what a program prints.
//
// Invariant: no key appears in an error. Calls block; any thread.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "lib/base/digest.h"
#include "lib/chunkstore/key_area.h"
#include "lib/env/entropy.h"
#include "lib/env/tls/xts_cipher.h"

namespace storpool::embed {

// The key-encryption key that `source` gives for this disk.
absl::StatusOr<Digest> ReadDiskKey(const std::string& source, const chunkstore::KeyHeader& disk);
// Writes a new random key, unless the file exists.
absl::Status CreateKeyFileIfMissing(const std::string& path, env::Entropy& entropy);

chunkstore::KeyHeader::SealedKey SealDiskKey(const env::XtsKey& disk_key, const Digest& with,
                                             env::Entropy& entropy);
// Tries each of `sources`, which are separated by commas. kPermissionDenied says what is wrong with
// each.
absl::StatusOr<env::XtsKey> UnsealDiskKey(const chunkstore::KeyArea& area,
                                          const std::string& sources);
env::DiskCiphers CiphersOf(const env::XtsKey& disk_key);

}  // namespace storpool::embed
