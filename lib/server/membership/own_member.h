// The member of etcd that a metadata daemon runs beside itself: FOLDER/etcd has its data, and the
// files by which it and this daemon prove themselves to all others of the cluster.
//
// Always holds: these files are made of the cluster's secret, anew at each start and phase of a
// rotation, so nobody has to renew or copy a certificate; whoever has no cluster file is refused.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/env/etcd/member_steps.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/metadata_store/metadata_log_file.h"

namespace storpool::server {

// Its ports unless others are said.
inline constexpr int kOwnMemberPort = 7488;  // for clients; the next one is for members
absl::StatusOr<OwnMember> OwnMemberAt(const std::string& host, int port = kOwnMemberPort);

std::string OwnMemberFolder(const std::string& folder);

// Writes the files. `file.etcd.own` is there.
absl::StatusOr<env::EtcdMemberConfig> PrepareOwnMember(const std::string& folder,
                                                       const MetadataLogFile& file,
                                                       const ClusterKeys& keys);

// As this daemon reaches etcd: its own member first, then the others.
EtcdPlace PlaceWithOwnMember(const env::EtcdMemberConfig& kept,
                             const std::vector<std::string>& members);

}  // namespace storpool::server
