// What a pod of the chart does for its host, in the three phases of its life. One thread at a time.
//
// Errors of Start and Tend name the cause and the remedy. kUnavailable and kDeadlineExceeded mean
// that the pod waits for something that normally comes by itself.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "lib/env/log_sink.h"
#include "lib/host/daemons.h"

namespace storpool::kubernetes {

// As the flags of storpool_pod.
struct PodOptions {
  std::string node, node_ip, pod;
  std::string settings;  // lines of a settings file
  int port = 0;
  bool metrics = false;
  // Of a client.
  std::string join_token_file, sites;
  bool has_storage_pods = false;
  // Of a storage host.
  std::string nodes, cluster_name, api, service_account;
  bool encrypts_traffic = false;
};

class Role {
 public:
  virtual ~Role() = default;
  // Sets the host up if necessary, and starts its daemons. Repeated until they run.
  virtual absl::Status Start(host::HostDaemons& daemons) = 0;
  // Repeated while they run. OK: the host is ready.
  virtual absl::Status Tend() = 0;
  // Repeated once they are to stop, until it is OK. An error says what it waits for.
  virtual absl::Status PrepareStop() { return absl::OkStatus(); }
};

// `options`, `layout` and `log` outlive the role.
absl::StatusOr<std::unique_ptr<Role>> MakeStorageRole(const PodOptions& options,
                                                      const host::HostLayout& layout,
                                                      env::LogSink& log);
std::unique_ptr<Role> MakeClientRole(const PodOptions& options, const host::HostLayout& layout,
                                     env::LogSink& log);

// Blocks until this machine's client has heard from metadata.
void AwaitClient();

}  // namespace storpool::kubernetes
