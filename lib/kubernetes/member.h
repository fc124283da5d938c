// What the storage role and the client role have in common.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "absl/status/status.h"
#include "lib/env/log_sink.h"
#include "lib/host/setup.h"
#include "lib/kubernetes/role.h"

namespace storpool::kubernetes {

inline constexpr char kComponent[] = "storpool_pod";
inline constexpr int64_t kCallMs = 5000;
// From the first port of the storage host.
inline constexpr int kDashboardOffset = 10, kNodeMetricsOffset = 11, kClientMetricsOffset = 12;

inline std::string PodSettingsPath(const host::HostLayout& layout) {
  return layout.settings + ".d/kubernetes.conf";
}
// Writes that file: `defaults`, and then the user's settings.
absl::Status WritePodSettings(const PodOptions& options, const host::HostLayout& layout,
                              const server::Settings& defaults);

std::function<void(const std::string& step)> StepsTo(env::LogSink& log);
// For `cluster create` or `cluster join`, with the steps going to `log`.
host::HostSetupOptions SetupOptionsFor(const std::string& name, env::LogSink& log);

// Fails if the cluster says that it has removed or revoked the host, but not if it is silent.
absl::Status CheckNotRemoved(const host::HostLayout& layout, const host::HostConfig& config);

// Setup words its remedies for the command line. Call it before quoting the message in another.
absl::Status InChartTerms(const absl::Status& status);
// Adds the remedy to `cause`, which says that the host belongs to another cluster.
absl::Status WithWayToLeave(const host::HostLayout& layout, const absl::Status& cause);

}  // namespace storpool::kubernetes
