// Gives a host that is set up, and whose daemons run, another disk. Blocks.
//
// Invariant: only a blank drive is formatted. Each step can be repeated, so the same call finishes
// one that was interrupted.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/embed/disks/drive_assignment.h"
#include "lib/host/layout.h"

namespace storpool::host {

// Both: kUnavailable while a disk is not up yet; repeat the call.
absl::Status AddHostDisk(const HostLayout& layout, const embed::HostDrive& drive,
                         const std::function<void(const std::string& step)>& on_step);
// Puts the disks at `paths` into the placement groups that setup would choose.
absl::Status PlaceHostDisks(const HostLayout& layout, const HostConfig& config,
                            const std::vector<std::string>& paths);

}  // namespace storpool::host
