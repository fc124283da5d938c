// The cluster file: what makes a daemon a member of a cluster (design 6.5). Made by
// `storpoolctl metadata init`, copied to every machine by the operator, readable by its owner only.
//
//   cluster 01234567-89ab-cdef-0123-456789abcdef
//   name location.cluster
//   secret 64 hexadecimal digits
//
// The secret of a rotation is followed by its number. During a rotation there are two such lines.
//
// A restricted host's file has these lines in place of the secret:
//
//   client 7
//   token sphost_...
//   authority the public key of the cluster's CA, in hexadecimal
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/entropy.h"

namespace storpool::embed {

using ClusterUuid = std::array<uint8_t, 16>;

struct HostCredentials {
  uint32_t client = 0;
  std::string token;
  std::string authority_key;  // as bytes; from when it joined

  bool operator==(const HostCredentials&) const = default;
};

struct ClusterFile {
  ClusterUuid uuid = {};
  std::string name;    // "location.cluster"
  std::string secret;  // as bytes; SecretKey (lib/base/digest.h) makes the key of proofs from it
  uint32_t secret_number = 1;
  std::string next_secret = "";  // has the next number; empty unless the secret is being rotated
  std::string path = "";         // from which it was loaded: daemons follow changes of that file
  HostCredentials host = {};     // of a restricted host, which has no secret

  bool is_restricted() const { return !host.token.empty(); }
};

// The keys of its secrets, the oldest first.
std::vector<ClusterKey> KeysOf(const ClusterFile& file);
// The file with only this secret; none if it does not have it.
std::optional<ClusterFile> WithOnlySecret(ClusterFile file, uint64_t fingerprint);
std::string DrawSecret(env::Entropy& entropy);

// How a cluster begins (docs/operations/security.md). One that is unlocked takes programs of all
// releases.
enum class Doors { kLocked, kUnlocked };

// Its uuid says so, where older programs read past it: they get as far as metadata, which tells
// them why they are refused.
bool WasMadeLocked(const ClusterFile& file);

std::string FormatUuid(const ClusterUuid& uuid);
std::string FormatClusterFile(const ClusterFile& file);
// kInvalidArgument names `path` and the line that is wrong.
absl::StatusOr<ClusterFile> ParseClusterFile(std::string_view text, const std::string& path);

// kNotFound, kPermissionDenied with the way out; refuses a file that others may read.
absl::StatusOr<ClusterFile> LoadClusterFile(const std::string& path);
// These two also take a restricted host's file, which those above refuse.
absl::StatusOr<ClusterFile> ParseClientFile(std::string_view text, const std::string& path);
absl::StatusOr<ClusterFile> LoadClientFile(const std::string& path);
// Drops the secrets below number `oldest` from the file, unless it has no other. It writes one
// sector in place, because a daemon may not create files beside it.
absl::Status DropRetiredSecret(const std::string& path, uint32_t oldest);
// A new uuid and secret, not yet stored.
ClusterFile DrawClusterFile(const std::string& name, env::Entropy& entropy, Doors doors);
// A new cluster of that name, with a uuid and a secret of its own. kAlreadyExists if there is such
// a file. Durable when it returns.
absl::StatusOr<ClusterFile> CreateClusterFile(const std::string& path, const std::string& name,
                                              env::Entropy& entropy, Doors doors = Doors::kLocked);

}  // namespace storpool::embed
