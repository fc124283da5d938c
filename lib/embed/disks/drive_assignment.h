// The drives that a host is given. For an appliance, which numbers its disks itself, it decides
// what each is: one of its own, a new one, one that has failed, or a mistake.
//
// Invariant: nothing here changes existing data.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/chunkstore/format/key_header.h"
#include "lib/env/log_sink.h"
#include "lib/server/config/cluster_file.h"

namespace storpool::embed {

struct HostDrive {
  std::string path;
  uint64_t create_bytes = 0;  // not 0: a file of this size is created if `path` does not exist
  std::string journal = {};
  uint64_t journal_create_bytes = 0;
  bool is_own_only = false;  // nobody has named it for this start, so it is never formatted
};

// What an appliance knows before it looks at its drives.
struct KnownDisks {
  struct Own {
    uint64_t store = 0;
    std::string path, journal;
  };
  ClusterUuid cluster = {};
  bool encrypts = false;
  bool has_key = false;
  std::string recovery_key = {};
  std::map<uint32_t, Own> own = {};
  std::set<std::string> paths = {};  // at which it has had disks, also forgotten ones
  std::set<uint32_t> taken = {};     // ids in the whole cluster
  uint32_t first_id = 1, last_id = 0;
  bool needs_one = false;  // it cannot run without one of its disks
};

struct AssignedDisk {
  HostDrive drive;
  DiskId id;
  StoreId store = {};
  bool is_blank = false;
  std::optional<chunkstore::KeyHeader> keys = {};
};

// Unless `size_bytes` is 0. Appends a file that it has made to `created`, also if it fails.
absl::Status CreateMissingFile(const std::string& path, uint64_t size_bytes,
                               std::vector<std::string>& created);

// Creates missing files likewise, reads the ids of the cluster's disks and chooses ids for blank
// ones. A drive that cannot be used is logged and left out if a known disk can be the cause;
// otherwise it is an error.
absl::StatusOr<std::vector<AssignedDisk>> AssignDisks(const std::vector<HostDrive>& drives,
                                                      const KnownDisks& known,
                                                      std::vector<std::string>& created,
                                                      env::LogSink& log);
// For a host that is about to be set up: refuses the journals of new disks that hold data.
absl::Status CheckNewJournals(const std::vector<HostDrive>& drives);
// Likewise: refuses a journal that is missing, in use or too small. It leaves no file. The host's
// `directory` and that of the disk need not exist yet.
absl::Status CheckJournalCanBeAdded(const HostDrive& drive, const std::string& key,
                                    const std::string& directory);
// Adds the remedy to the refusal of a drive that holds data. Leaves any other status as it is.
absl::Status AdviseErasing(const absl::Status& status);
// Like AssignDisks for one more drive, which must be usable. A refusal leaves no file.
absl::StatusOr<AssignedDisk> AssignDisk(const HostDrive& drive, const KnownDisks& known);

}  // namespace storpool::embed
