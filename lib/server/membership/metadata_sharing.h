// How the metadata of one daemon becomes that of several, and that of one again: its log moves into
// a store that they share, and back; each further one begins with a copy of what another knows
// (design 8). All need the folder for themselves: no storpool_metadata runs on it.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "lib/env/entropy.h"
#include "lib/env/log_sink.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/metadata_store/metadata_log_file.h"

namespace storpool::server {

// From its next start on, the daemon of this folder has its log there. Programs that do not know
// of that refuse the folder: they would lead on alone. kAlreadyExists if its log is shared already.
absl::Status ShareMetadata(const std::string& folder, const EtcdPlace& etcd, env::Entropy& entropy);

// Makes the folder of a further daemon, from a `backup` that one of them has just given.
// kInvalidArgument if that is of another cluster.
absl::Status JoinMetadata(const std::string& folder, const embed::ClusterFile& cluster,
                          const std::string& backup, const EtcdPlace& etcd, env::Entropy& entropy);

// From its next start on, the daemon of this folder has its log for itself again. It has to be the
// last that shares it. Safe to repeat, and to be repeated if it was interrupted.
absl::Status UnshareMetadata(const std::string& folder, env::Entropy& entropy, env::LogSink& sink);

}  // namespace storpool::server
