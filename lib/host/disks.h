// The drives and files that are given to `cluster create` and `cluster join`.
//
// Invariant: only FormatHostDisk writes.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/embed/disks/appliance_disks.h"
#include "lib/host/layout.h"

namespace storpool::embed {

struct HostDisk {
  std::string path;           // absolute, and stable across reboots where the system allows it
  uint64_t create_bytes = 0;  // not 0: the file is yet to be created
  uint32_t id = 0;            // that it has in this cluster already; 0: none
  std::string contents = {};  // completes "disk PATH ..."; empty if it is blank
};

// The path without symbolic links, so that two names of one disk compare equal.
std::string ResolvedDiskPath(const std::string& path);

// Fails for a disk that cannot be used even if it may be erased.
absl::StatusOr<std::vector<HostDisk>> InspectHostDisks(const std::vector<ApplianceDisk>& given,
                                                       const ClusterUuid& cluster,
                                                       const HostLayout& layout);

absl::Status CheckNodeCanReadKey(const std::string& path, const HostLayout& layout);
// A disk of this cluster is kept only if `key` opens it, or if both are without encryption.
absl::Status CheckEncryptionOf(HostDisk& disk, const std::string& key, bool erase);

// Does nothing to a disk that has this id already, except to set the owner of a file.
absl::Status FormatHostDisk(const HostDisk& disk, uint32_t id, const HostConfig& config,
                            const std::string& recovery_key, const HostLayout& layout);

}  // namespace storpool::embed
