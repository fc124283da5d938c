// The ways to run a host's daemons: a client, with disks also a node, and with disks or as a
// witness a metadata daemon.
//
// Invariant: at most one runner has a host's daemons. Those other than systemd hold
// TryLockDaemons.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/host/layout.h"
#include "lib/host/start_check.h"

namespace storpool::host {

class HostDaemons {
 public:
  virtual ~HostDaemons() = default;
  // Before anything is changed: whether the programs are there.
  virtual absl::Status CheckInstalled() { return absl::OkStatus(); }
  // Likewise: whether they would start afterwards.
  virtual absl::Status CheckWouldStart(const HostLayout& layout, const HostChange& change) {
    return CheckHostWouldStart(layout, change);
  }
  // Runs storpoolctl with these words, as the user and under the restrictions of the node, and
  // returns what it printed. None: that cannot be done here, or the node runs as the caller.
  virtual std::optional<std::string> RunAsNode(const std::vector<std::string>& /*words*/) {
    return std::nullopt;
  }
  virtual absl::Status Start(const HostConfig& config) = 0;
  // While setup waits for the daemons: fails, with the cause, if one does not stay up.
  virtual absl::Status Check() = 0;
};

// Whether this host's daemons belong to systemd.
bool UsesSystemd(const HostLayout& layout);
// Enables and starts the units, which keep running afterwards.
std::unique_ptr<HostDaemons> MakeSystemdDaemons();
absl::Status StopSystemdDaemons();
absl::Status DisableSystemdDaemons();

// This process's, without settings: as under systemd, the daemons take those from the files alone.
std::vector<std::string> DaemonEnvironment();

// Beside this program, or else in PATH.
absl::StatusOr<std::string> FindOwnProgram(const std::string& program);

}  // namespace storpool::host
