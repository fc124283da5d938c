// Makes this host the first of a new cluster, or a member of an existing one. Blocks.
//
// Invariants: nothing is changed, here or in the cluster, until every check has passed. Each later
// step can be repeated, so the same call finishes one that was interrupted, and on a member it only
// starts the daemons.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/drive_assignment.h"
#include "lib/host/daemons.h"
#include "lib/host/layout.h"

namespace storpool::host {

inline constexpr int kHostPort = 7480;
inline constexpr int kHostPortMax = 65525;  // a host uses some of the ten ports after its first

// Reasons of refusals, for rpc::HasReason.
using reasons::kDiskOfOtherCluster;
using reasons::kHostNameTaken;

// What is empty or 0 is chosen.
struct HostSetupOptions {
  std::optional<std::string> token;  // none: create a cluster
  std::string cluster_name;
  std::string name, rack, address;
  int port = 0;
  std::vector<embed::HostDrive> disks;
  bool erase = false;      // format disks even if they hold data
  bool front_ends = true;  // also reserve ports for NBD, the JSON API and the dashboard
  bool dry_run = false;
  // The disks, as also in a cluster that encrypts; without `disk_key` by a new key file beside the
  // cluster file.
  bool encrypts = false;
  std::string disk_key, recovery_key;  // sources, as in DiskInitOptions
  // Told before each step, or instead of it in a dry run.
  std::function<void(const std::string& step)> on_step;
  // Told, before any step, where the host falls short of the cluster's protection.
  std::function<void(const std::string& text)> on_warning = nullptr;
  std::string site = "";
  bool witness = false;  // it joins without disks, to vote in metadata
  bool may_be_restricted = true;
  // A lost host whose place this one takes. Its disks that are not among `disks` are given up; with
  // `force` even if they alone have some current data. A host that is down and being removed is
  // replaced anyway if this one has its name or its address.
  std::string replaces = "";
  bool force = false;
  // Without a token: the cluster is not new, but that of the drives (rebuild.h). For this, and for
  // the joins that follow, `force` does without the host's other drives.
  bool rebuilds = false;
  std::string cluster_file = "";  // a copy of the former one; empty: there is a new secret
  // Asked after the warnings of a rebuild, and before its steps. False ends it with kCancelled.
  std::function<bool()> confirm = nullptr;
};

absl::StatusOr<HostConfig> SetUpHost(const HostLayout& layout, const HostSetupOptions& options,
                                     HostDaemons& daemons);

}  // namespace storpool::host
