// Decides what each disk given to an appliance is: one of its own, a new one, or a mistake.
//
// Invariant: nothing here changes existing data.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/env/log_sink.h"
#include "lib/server/config/cluster_file.h"

namespace storpool::embed {

struct ApplianceDisk {
  std::string path;
  uint64_t create_bytes = 0;  // not 0: a file of this size is created if `path` does not exist
};

// The ids that metadata has on record.
struct KnownIds {
  std::set<uint32_t> disks, nodes;
};

struct AssignedDisk {
  std::string path;
  DiskId id;  // also the id of its node
  bool is_blank = false;
};

// The identity of the store on a device; none if it has no store but is large enough for one.
absl::StatusOr<std::optional<chunkstore::StoreIdentity>> ReadDiskIdentity(const std::string& path);

// Creates the missing files and appends their paths to `created`, also if it fails.
absl::Status CreateDiskFiles(const std::vector<ApplianceDisk>& disks,
                             std::vector<std::string>& created);

// Reads the ids of the cluster's disks and chooses ids for blank ones. A missing or unreadable disk
// is logged and left out if it can be a known disk; otherwise it is an error.
absl::StatusOr<std::vector<AssignedDisk>> AssignDisks(const std::vector<ApplianceDisk>& disks,
                                                      const ClusterUuid& cluster,
                                                      const KnownIds& known, env::LogSink& log);

}  // namespace storpool::embed
