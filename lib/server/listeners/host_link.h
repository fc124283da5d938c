// What the daemons of a host share in their dealings with metadata: the host's name, and the kept
// addresses of metadata.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/log_sink.h"
#include "lib/rpc/control_link.h"
#include "lib/server/config/history_file.h"
#include "lib/server/listeners/host_keyring.h"
#include "lib/server/listeners/own_report.h"

namespace storpool::server {

// `configured`, or else the name of this machine.
absl::StatusOr<std::string> NameOfHost(const std::string& configured);

// Lets `link` use and update the address book in `folder`. `log` outlives the link.
void KeepAddresses(const std::string& folder, const embed::ClusterUuid& cluster,
                   const std::vector<std::string>& configured, env::LogSink& log,
                   rpc::LinkOptions& link);

// Likewise the history that it follows. `whose` is as for HistoryFile.
void KeepHistory(const std::string& folder, const embed::ClusterUuid& cluster,
                 const std::string& whose, env::LogSink& log, rpc::LinkOptions& link);

// From NodeServerOptions or ClientServerOptions.
template <class Options>
absl::StatusOr<rpc::LinkOptions> LinkOptionsOf(const Options& options, const std::string& whose,
                                               const std::shared_ptr<OrderedKeyring>& keyring) {
  const absl::StatusOr<std::string> host = NameOfHost(options.host);
  if (!host.ok()) return host.status();
  rpc::LinkOptions link{.host = *host, .on_stop = options.on_stop};
  KeepAddresses(options.state_folder, options.cluster.uuid, options.metadata, *options.log, link);
  KeepHistory(options.state_folder, options.cluster.uuid, whose, *options.log, link);
  link.on_security_order = [keyring](const SecurityOrder& order) { keyring->Follow(order); };
  link.security_report = [keyring] { return keyring->Report(); };
  link.own_report = [log = options.log] { return OwnReport(*log); };
  return link;
}

}  // namespace storpool::server
