// Where a metadata daemon keeps what it knows: FOLDER/cluster, the cluster file, and FOLDER/store,
// a RocksDB with the state and the embedded log (design 6.1, 8). `storpoolctl metadata init` and
// `metadata restore` make one; storpool_metadata opens it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/env/entropy.h"
#include "lib/env/key_value.h"
#include "lib/env/reactor.h"
#include "lib/env/replicated_log.h"
#include "lib/metadata/state/restore/backup.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::env {
class RocksDatabase;
}  // namespace storpool::env

namespace storpool::metadata {
class Command;
class DiskSummaries;
struct Rebuilt;
struct Records;
}  // namespace storpool::metadata

namespace storpool::embed {

class MetadataStore {
 public:
  ~MetadataStore();

  env::KeyValueStore& state() { return *state_; }
  const env::KeyValueStore& state() const { return *state_; }
  env::ReplicatedLog& log() { return *log_; }        // unless it is shared (metadata_log_file.h)
  env::KeyValueStore& daemon() { return *daemon_; }  // what belongs to this daemon alone
  // Higher than at every earlier open: the term of the leader that runs on it.
  uint64_t term() const { return term_; }
  // Of a daemon that shares its log: why it had to begin anew, with nothing. OK: it had not.
  const absl::Status& damage() const { return damage_; }
  // The log is in the store again, behind the command `index` that the state has, and what leads on
  // it does so in terms above `term`. Durable, for the next time that the folder is opened.
  absl::Status TakeBackLog(uint64_t index, uint64_t term);
  // Programs that do not know this level refuse the folder from now on.
  absl::Status RequireLevel(uint32_t level);

 private:
  friend absl::StatusOr<std::unique_ptr<MetadataStore>> OpenMetadataStore(
      const std::string& folder, env::Reactor& reactor,
      absl::AnyInvocable<void(const absl::Status&)> on_failure);
  MetadataStore();

  std::unique_ptr<env::RocksDatabase> database_;  // outlives what it gave out
  std::unique_ptr<env::KeyValueStore> state_;
  std::unique_ptr<env::KeyValueStore> daemon_;
  std::unique_ptr<env::ReplicatedLog> log_;
  uint64_t term_ = 0;
  absl::Status damage_;
};

// Programs that know no higher level refuse a folder whose log is shared.
inline constexpr uint32_t kFirstLevelWithSharedLogs = 2;

// For one process at a time. `reactor` outlives it. kNotFound says how to make one, kDataLoss how
// to go on from a damaged one. `on_failure` is told once, on any thread, when a write has failed:
// from then on nothing can be changed, and the store is to be closed.
absl::StatusOr<std::unique_ptr<MetadataStore>> OpenMetadataStore(
    const std::string& folder, env::Reactor& reactor,
    absl::AnyInvocable<void(const absl::Status&)> on_failure = nullptr);

// Makes the folder, the cluster file and the first entry of the log. kAlreadyExists if the folder
// holds a cluster. A folder with the cluster file alone, left by an attempt that failed, is
// finished with what that file says.
absl::StatusOr<ClusterFile> InitMetadata(const std::string& folder, const std::string& cluster_name,
                                         env::Entropy& entropy, Doors doors = Doors::kLocked);

// The same for a cluster file that `folder` has already, with further commands in the log.
absl::Status InitMetadataStore(const std::string& folder, const ClusterFile& cluster, Doors doors,
                               const std::vector<metadata::Command>& more);

// Makes the store of `folder` from a backup, or from what is left in a damaged folder.
// kAlreadyExists if there is one; a cluster file that is there must be that of the backup. The
// daemon names and grants nothing before every known node has registered (R22).
absl::Status RestoreMetadata(const std::string& backup, const std::string& folder,
                             metadata::ContinueFrom from = metadata::ContinueFrom::kNewest);

// Reads the state as far as `folder` has it, also while its daemon runs.
absl::Status ReadMetadataRecords(const std::string& folder, metadata::Records& records);

// RestoreMetadata from what disks have (lib/metadata/state/restore/metadata_copy.h). The folder has
// the cluster file.
absl::StatusOr<metadata::Rebuilt> RebuildMetadata(const metadata::DiskSummaries& disks,
                                                  const std::string& folder);

}  // namespace storpool::embed
