// Makes a file or block device a disk of a cluster, and changes its flash journal: `storpoolctl
// disk init` and `disk journal`.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/env/entropy.h"
#include "lib/server/config/cluster_file.h"

namespace storpool::embed {

struct DiskInitOptions {
  // A block device, a file, or a range of its bytes (env/posix/disk_place.h); where to make a file.
  std::string path = {};
  DiskId disk = {};
  ClusterUuid cluster = {};
  uint64_t size_bytes = 0;  // of a file to be made; 0 for what is there already
  bool sparse = false;      // the file is only as long, not written (for tests)
  bool force = false;       // overwrites what is there: a disk of ours, a file system
  // Told now and then how much of a new file is written.
  std::function<void(uint64_t done_bytes)> progress = {};
  // Its flash journal, named like `path`; empty: none. `sparse` and `force` apply to it too.
  std::string journal = {};
  uint64_t journal_size_bytes = 0;  // of a file to be made
  // Encrypts disk and journal, with the key from this source: a file, "credential:NAME" or
  // "command:PROGRAM". Empty: no encryption. What `force` replaces is then overwritten first.
  std::string key = {};
  std::string recovery_key = {};  // the source of a second key, or "public:HEX"
  std::function<void(uint64_t done_bytes, uint64_t all_bytes)> erase_progress = {};
  // Told what `force` destroys or loses, and what could not be cleaned up.
  std::function<void(const std::string& text)> warn = {};
  bool can_force = true;  // false: the caller offers no `force`, so no message advises it
  bool dry_run = false;   // InitDisk only checks
};

struct InitializedDisk {
  StoreId store;
  uint64_t size_bytes = 0;
  bool created = false;  // the file was made
};

// Blocks. Nothing is changed unless it can be done: errors name what is there (a disk of which
// cluster, other data), what is too small or in use, and the way out. A file that was made is
// removed again when the rest fails.
absl::StatusOr<InitializedDisk> InitDisk(const DiskInitOptions& options, env::Entropy& entropy);

using JournalProgress = std::function<void(uint64_t done_bytes, uint64_t all_bytes)>;

// These block, and need a disk that no node has open. Interrupted, they can be repeated. An
// encrypted disk needs its key: one source, or several separated by commas.
// Gives the disk at `options.path` the journal `options.journal`, in place of any that it has. If
// that is its present journal, the path is recorded and any new space is used. A former journal is
// copied to the disk and overwritten; if some of it is unreadable, that needs `force`.
absl::Status SetDiskJournal(const DiskInitOptions& options, env::Entropy& entropy,
                            const JournalProgress& progress);
// Returns the path of the journal that it had; empty if there was none.
absl::StatusOr<std::string> RemoveDiskJournal(const std::string& path,
                                              const JournalProgress& progress,
                                              const std::string& key = "");
// Of `options` it uses path, key, force and warn.
absl::StatusOr<std::string> RemoveDiskJournal(const DiskInitOptions& options,
                                              const JournalProgress& progress);

}  // namespace storpool::embed
