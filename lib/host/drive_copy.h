// The copy of metadata on the drives of a host whose node does not run. Blocks.
//
// Invariant: the drives are only read.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/restore/metadata_copy.h"
#include "lib/server/config/cluster_file.h"

namespace storpool::host {

struct DriveCopy {
  metadata::DiskSummaries disks;
  metadata::Records records;
  metadata::Rebuilt rebuilt;
};

// `keys`: the sources for encrypted disks. Drives that cannot be read are left out, unless all are.
// `cluster` opens what the copy keeps sealed; it may have no secret.
absl::Status ReadDriveCopy(const std::vector<std::string>& paths, const std::string& keys,
                           const embed::ClusterFile& cluster, DriveCopy& copy);
// Makes a metadata directory, whose daemon begins in restore mode.
absl::Status RestoreDriveCopy(const metadata::DiskSummaries& disks,
                              const embed::ClusterFile& cluster, const std::string& folder);

}  // namespace storpool::host
