// Whether a host's daemons would start after a change of its settings or of a cluster file. Each
// installed daemon is run with --check on the result, so the rules are its own. Blocks.
//
// Invariants: nothing is changed, and a proposed secret never reaches a disk or a command line. A
// daemon that is not installed, or is too old for --check, refuses nothing.
#pragma once

#include <optional>

#include "absl/status/status.h"
#include "lib/host/layout.h"

namespace storpool::host {

struct HostChange {
  server::Settings settings = {};                         // those that get a new value
  std::optional<embed::ClusterFile> file = std::nullopt;  // the new content of its `path`
  // The daemons then start, so the machine must have their addresses. Otherwise a missing address
  // must not stand in the way of the repairs that renumbering needs first.
  bool starts_daemons = false;
};

// Asks all daemons of the host, the bridge included.
absl::Status CheckHostWouldStart(const HostLayout& layout, const HostChange& change);

// For a file at any path: asks the daemons that use it, by this machine's settings, by a
// storpool.conf beside it, or by their command lines. Also refuses the file of another host.
absl::Status CheckUsersOfFileWouldStart(const embed::ClusterFile& file, bool starts_daemons);

}  // namespace storpool::host
