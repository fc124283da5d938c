// The ways to run a host's daemons: a client, and with disks also a node and a metadata daemon.
//
// Invariant: at most one runner has a host's daemons. Those other than systemd hold a lock on the
// host's cluster file.
#pragma once

#include <memory>

#include "absl/status/status.h"
#include "lib/host/layout.h"

namespace storpool::embed {

class HostDaemons {
 public:
  virtual ~HostDaemons() = default;
  // Before anything is changed: whether the programs are there.
  virtual absl::Status CheckInstalled() { return absl::OkStatus(); }
  virtual absl::Status Start(const HostConfig& config) = 0;
  // While setup waits for the daemons: fails, with the cause, if one does not stay up.
  virtual absl::Status Check() = 0;
};

// Whether this host's daemons belong to systemd.
bool UsesSystemd(const HostLayout& layout);
// Enables and starts the units, which keep running afterwards.
std::unique_ptr<HostDaemons> MakeSystemdDaemons();
absl::Status DisableSystemdDaemons();

}  // namespace storpool::embed
