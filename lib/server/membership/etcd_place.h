// etcd, as a metadata daemon and storpoolctl reach it.
#pragma once

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/env/etcd/etcd_health.h"
#include "lib/env/etcd/etcd_store.h"
#include "lib/env/reactor.h"
#include "lib/metadata/shared_log/shared_log.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/metadata_store/metadata_log_file.h"

namespace storpool::server {

// `reactor` outlives the store.
absl::StatusOr<std::unique_ptr<env::EtcdStore>> ConnectEtcd(const EtcdPlace& place,
                                                            env::Reactor& reactor);

// How a daemon takes part in the log of this cluster.
std::string LogPrefix(const embed::ClusterFile& cluster);
shared_log::SharedLog::Options SharedLogOptions(const embed::ClusterFile& cluster,
                                                const MetadataLogFile& file,
                                                const std::string& address);

// How each member is, from now on. `reactor` outlives it.
absl::StatusOr<std::unique_ptr<env::EtcdHealth>> FollowEtcdHealth(const EtcdPlace& place,
                                                                  env::Reactor& reactor);

// Whether it answers. Changes nothing there. An error names the member that was asked last.
absl::Status CheckEtcd(const EtcdPlace& place);

}  // namespace storpool::server
