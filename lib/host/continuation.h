// Lets a surviving host continue the cluster after metadata has lost its quorum for good. Blocks.
//
// Invariants: nothing is changed until every check has passed and the loss of the hosts is
// confirmed. No metadata directory is deleted. The restored one names the lost hosts until all
// volumes serve, so the same call finishes an interrupted one, and never restores twice.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/host/daemons.h"
#include "lib/host/resumption.h"

namespace storpool::host {

struct ContinueOptions {
  std::vector<std::string> without;  // the lost hosts; empty: those that do not answer
  bool force = false;                // confirms that, and gives up data that only they have
  bool dry_run = false;
  // Asks the operator. Without it, `without` or `force` must confirm the lost hosts.
  std::function<bool(const std::string& question)> confirm = nullptr;
  std::function<void(const std::string& step)> on_step;  // as in HostSetupOptions
  // Told what is at risk, what other hosts must do, and now and then what is awaited.
  std::function<void(const std::string& lines)> on_note;
};

struct Continued {
  HostConfig config;
  std::vector<std::string> lost;
  std::vector<std::string> volumes_at_risk;
  Resumed resumed;
};

// kCancelled: the operator has declined.
absl::StatusOr<Continued> ContinueCluster(const HostLayout& layout, const ContinueOptions& options,
                                          HostDaemons& daemons);

}  // namespace storpool::host
