// Gives a host that is set up another address, or tells it where metadata has moved. Blocks.
//
// Invariants: no disk is touched, and no metadata directory deleted. Nothing is changed until every
// check has passed, and the settings change last, so the same call finishes an interrupted one.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/host/daemons.h"

namespace storpool::host {

struct RenumberOptions {
  std::string address;                // an IP address; empty: it is chosen
  std::vector<std::string> metadata;  // empty: where it was
  // No quorum can form, because the other metadata hosts have changed too: continue from this one.
  bool alone = false;
  bool dry_run = false;
  std::function<void(const std::string& step)> on_step;  // as in HostSetupOptions
};

absl::StatusOr<HostConfig> RenumberHost(const HostLayout& layout, const RenumberOptions& options,
                                        HostDaemons& daemons);

}  // namespace storpool::host
