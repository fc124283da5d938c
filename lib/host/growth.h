// Gives a host that is set up another drive, beside its disks or in place of one. Blocks.
//
// Invariants: nothing is changed until every check has passed. Without `erase` only a blank drive
// is formatted. Each step can be repeated, so the same call finishes one that was interrupted.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/embed/disks/drive_assignment.h"
#include "lib/host/layout.h"
#include "lib/host/replacement.h"

namespace storpool::host {

struct DriveOptions : ReplacementOptions {
  // Without a journal, a replacement takes that of a disk that is out.
  embed::HostDrive drive = {};
  bool without_journal = false;
  std::optional<uint32_t> replaces = {};
  std::vector<std::string> groups = {};  // none: the old disk's, or those that setup would choose
  bool erase = false;                    // formats drive and journal even if they hold data
};

struct DriveResult {
  uint32_t disk = 0;
  std::string path = {};
  std::vector<std::string> groups = {};
  bool has_replaced = false;               // false also if an earlier call has
  std::string new_key = {};                // the file, if this host's first disk key was created
  std::vector<std::string> given_up = {};  // as in Replacement
};

// Returns when the new disk serves, and the old one is forgotten.
absl::StatusOr<DriveResult> TakeHostDrive(const HostLayout& layout, const DriveOptions& options);

// False if the disk is another host's, or the drive has a new disk that was made by `disk init`.
bool CanReplaceHere(const HostLayout& layout, uint32_t disk, const std::string& path);

// Refuses setup with a drive that the host does not have, and names the command that adds it.
absl::Status AdviseAdding(const HostLayout& layout, const embed::HostDrive& drive);

// For a caller that runs the daemons, and neither waits nor creates keys.
// Both: kUnavailable while a disk is not up yet; repeat the call.
absl::Status AddHostDisk(const HostLayout& layout, const embed::HostDrive& drive,
                         const std::function<void(const std::string& step)>& on_step);
// Puts the disks at `paths` into the placement groups that setup would choose.
absl::Status PlaceHostDisks(const HostLayout& layout, const HostConfig& config,
                            const std::vector<std::string>& paths);

// Takes a disk that is about to be forgotten out of the settings.
absl::Status DropHostDisk(const HostLayout& layout, const DiskInfo& old);

}  // namespace storpool::host
