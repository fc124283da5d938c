// The drives and files that are given to `cluster create` and `cluster join`.
//
// Invariant: only FormatHostDisk writes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/chunkstore/format/key_header.h"
#include "lib/embed/disks/drive_assignment.h"
#include "lib/embed/disks/drive_intake.h"
#include "lib/embed/disks/drive_verdict.h"
#include "lib/host/layout.h"
#include "lib/remedy/remedy.h"

namespace storpool::host {

struct HostDisk {
  std::string path;           // absolute, and stable across reboots where the system allows it
  uint64_t create_bytes = 0;  // not 0: the file is yet to be created
  uint32_t id = 0;            // that it has in this cluster already; 0: none
  embed::DriveVerdict verdict = {};
  std::optional<chunkstore::KeyHeader> keys = {};  // of a disk of this cluster that is encrypted
  embed::DriveAction action = embed::DriveAction::kKeep;  // if it keeps its id
};

using embed::ResolvedDiskPath;

// Fails for a disk that cannot be used even if it may be erased.
absl::StatusOr<std::vector<HostDisk>> InspectHostDisks(const std::vector<embed::HostDrive>& given,
                                                       const embed::ClusterUuid& cluster,
                                                       const HostLayout& layout);

// For a disk that is refused because it holds data.
remedy::Remedy ChooseOrErase(const HostDisk& disk);

// Does nothing to a disk that has this id already, except to set its keys and a file's owner.
absl::Status FormatHostDisk(const HostDisk& disk, uint32_t id, const HostConfig& config,
                            const std::string& recovery_key, const HostLayout& layout);

}  // namespace storpool::host
