// One location at the leading bridge: its repository, what was last read from it, and the protocol
// by which it is changed without locks (docs/internals/backup-format.md).
//
// Invariants: a change gets its number from metadata before it reads the index that it builds on.
// Garbage is deleted only after metadata has accepted the new index from this bridge.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "lib/backup/bridge/cluster.h"
#include "lib/backup/repository/repository.h"
#include "lib/block/token_bucket.h"

namespace storpool::backup {

class Location {
 public:
  Location(Cluster& cluster, std::string key) : cluster_(cluster), key_(std::move(key)) {}

  const std::string& key() const { return key_; }
  // The location in the state; empty once it has been removed.
  const BackupLocation& record() const;
  const LocationSettings& settings() const { return settings_; }

  // Reads the settings and the indexes again, and reports the outcome in the state.
  absl::Status Refresh(bool thorough = false);
  absl::Status RefreshIfNeeded();
  bool is_due() const { return cluster_.host().clock().Now() >= next_refresh_; }
  bool was_read() const { return was_read_; }
  bool is_readable() const { return was_read_ && status_.ok(); }
  const AllSeries& series() const { return series_; }
  // Only if it was read. A task may keep it over a change of the settings.
  std::shared_ptr<Repository> repository() const { return repository_; }
  void Remember(const Series& series) { series_[series.name] = series; }

  struct Change {
    uint64_t number = 0;
    Series series;  // the caller edits its index
  };
  absl::StatusOr<Change> BeginChange(const std::string& series);
  // Commits progress: it leaves the packs and the marks of damage as they are. Saves `job`.
  absl::Status Checkpoint(Change& change, const BackupJob& job);
  // Also marks damaged backups, then lets `prune` drop some, and deletes unneeded packs.
  absl::Status Commit(Change& change, BackupJob& job,
                      const std::function<void(Index&)>& prune = nullptr);

  // Counts bytes against the bandwidth limit.
  void Charge(uint64_t stored_bytes);
  Instant free_at() const { return bandwidth_.FreeAt(); }

 private:
  absl::Status Read(bool thorough);
  void Report(BackupLocation& record) const;
  absl::Status PausedError() const;
  absl::Status Accept(Change& change, const BackupJob& job);

  Cluster& cluster_;
  const std::string key_;
  LocationSettings settings_;
  std::shared_ptr<Repository> repository_;
  AllSeries series_;
  bool was_read_ = false;
  absl::Status status_;  // of the last refresh
  Instant next_refresh_;
  block::TokenBucket bandwidth_;
};

using Locations = std::map<std::string, Location>;  // by key

}  // namespace storpool::backup
