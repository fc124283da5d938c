// How much of what a node, a client or storpoolctl says is encrypted (docs/operations/security.md),
// and the key and the network that follow from it.
//
// Invariant: with the file of a cluster that was created locked, metadata is always reached over
// TLS, whatever the setting, so that nobody can pose as metadata of an older release.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "lib/env/stream.h"
#include "lib/rpc/key.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/listeners/host_keyring.h"

namespace storpool::server {

// Each is all that those before it are.
enum class Encryption {
  kAuto,     // the talk with metadata, unless that is too old for it
  kControl,  // that, always
  kData,     // connections that it opens to nodes
  kStrict,   // a node takes no others
};

// For --help of the daemons.
inline constexpr char kEncryptionHelp[] =
    "auto: encrypt connections to metadata unless its release has no TLS; control: always encrypt "
    "them; data: also encrypt connections to nodes; strict: like data, and a node rejects "
    "unencrypted connections. 'storpoolctl access encrypt on' does that for the whole cluster";
inline constexpr char kAuthorityHelp[] =
    "PEM file of the certificate authority (CA) that signed metadata's certificate; default: the "
    "cluster's built-in CA";

// "auto" or nothing, "control", "data", "strict".
absl::StatusOr<Encryption> ParseEncryption(std::string_view text);

WireMode WireModeOf(Encryption encryption);

// For a node or client.
std::shared_ptr<HostKeyring> MakeKeyring(const embed::ClusterFile& cluster, Encryption encryption,
                                         const std::string& state_folder, env::LogSink& log);

// `authority_path`: empty for the cluster's own CA.
absl::StatusOr<rpc::Key> MemberKey(const embed::ClusterFile& cluster,
                                   std::shared_ptr<const Keyring> keyring, Encryption encryption,
                                   const std::string& authority_path);
// For callers that may wait for files. They learn of rotations from the host's state directory.
absl::StatusOr<rpc::Key> MemberKey(const embed::ClusterFile& cluster,
                                   const std::string& state_folder, Encryption encryption,
                                   const std::string& authority_path);

// For the data path, over `inner`, which outlives it. It takes encrypted connections in any case.
std::unique_ptr<env::Network> DataNetwork(env::Network& inner,
                                          const std::shared_ptr<const Keyring>& keyring);

}  // namespace storpool::server
