// One location at the leading bridge: its repository, what was last read from it, and the protocol
// by which it is changed without locks (docs/internals/backup-format.md).
//
// Invariants: a change gets its number from metadata, and claims it in the repository, before it
// reads the index that it builds on. A number that this metadata has not issued pauses the
// location. Objects are deleted only after metadata has accepted that from this bridge.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "lib/backup/bridge/cluster.h"
#include "lib/backup/repository/audit.h"
#include "lib/backup/repository/markers.h"
#include "lib/block/token_bucket.h"

namespace storpool::backup {

// The numbers of some backups' manifests.
using BackupNumbers = std::set<uint64_t>;

// An upload commits every few seconds, and is retried at most five minutes apart.
inline constexpr int64_t kUploadStalledSeconds = 900;

class Location {
 public:
  Location(Cluster& cluster, std::string key) : cluster_(cluster), key_(std::move(key)) {}
  Location(const Location&) = delete;
  Location& operator=(const Location&) = delete;

  const std::string& key() const { return key_; }
  // The location in the state; empty once it has been removed.
  const BackupLocation& record() const;
  const LocationSettings& settings() const { return settings_; }

  // Reads the settings and the indexes again, and reports the outcome in the state.
  absl::Status Refresh(bool thorough = false);
  absl::Status RefreshIfNeeded();
  bool is_due() const;
  bool was_read() const { return was_read_; }
  bool is_readable() const { return was_read_ && status_.ok(); }
  const AllSeries& series() const { return series_; }
  // As last read; nullptr if there is none.
  const BackupInfo* Find(const std::string& series, const std::string& id) const;
  // Only if it was read. A task may keep it over a change of the settings.
  std::shared_ptr<Repository> repository() const { return repository_; }
  void Remember(const Series& series) { series_[series.name] = series; }
  bool IsOwn(const std::string& series) const { return ClusterOf(series) == cluster_.uuid(); }
  // Whether this cluster's snapshot of that number is the one that was backed up.
  bool IsOfThisBranch(uint64_t order) const { return BranchOf(order) == record().branch(); }

  // Whether the upload of this backup and its group has committed nothing for
  // kUploadStalledSeconds in which the location was readable. It uses no clock of the uploader.
  // Without a group, `info` stands for all that the cluster of its series sends back.
  bool HasStalled(const BackupInfo& info) const;

  const Holds& holds() const { return holds_; }
  // What at another cluster needs this backup; empty if nothing does.
  std::string NeedOf(const BackupInfo& info) const;
  // Whether a volume has failed over to it.
  bool IsOrigin(const BackupInfo& info) const;
  Hold HoldOn(const BackupInfo& info, bool is_origin) const;
  absl::Status AddHold(const Hold& hold);
  absl::Status DeleteHold(const Hold& hold);

  const SendMarks& send_marks() const { return send_marks_; }
  SendMark MarkOfFailover(uint64_t volume, const std::string& origin) const {
    return {.series = SeriesOf(cluster_.uuid(), volume, /*changes_only=*/true),
            .order = SendMark::kFailover,
            .origin = origin};
  }
  absl::Status AddSendMark(const SendMark& mark);
  // Marks the record's `unmarked`, and then removes them from it. It does so while the location is
  // paused, too: even the mark of a copy of the cluster only makes a failback wait or fail.
  absl::Status MarkNewSends();
  // The order of this backup once it is uploaded.
  uint64_t OrderOfUpload(const std::string& id) const;
  // Replaces those of this cluster.
  absl::Status SetSendMarks(const SendMarks& wanted);

  // Remembers an audited series of another cluster, and tells that cluster of its damaged runs.
  absl::Status ReportDamage(const Series& series);
  // Whether metadata knows something that the index of this series must get.
  bool IsOutdated(const Series& series) const;

  struct Change {
    uint64_t number = 0;
    absl::Status claimed;  // kResourceExhausted: the change may delete, but write nothing
    Series series;         // the caller edits its index
  };
  absl::StatusOr<Change> BeginChange(const std::string& series);
  // For one that writes packs.
  absl::StatusOr<Change> BeginUpload(const std::string& series, const BackupJob& job);
  // Commits progress: it leaves the packs and the marks of damage as they are. Saves `job`.
  absl::Status Checkpoint(Change& change, const BackupJob& job);
  // Chooses the backups to drop, with current holds and jobs.
  using Prune = std::function<absl::StatusOr<BackupNumbers>(const Series&)>;
  // Also marks damaged backups, drops what `prune` says, and deletes unneeded packs. On a full
  // target it deletes all the same, and returns kResourceExhausted. `job` may be nullptr.
  absl::Status Commit(Change& change, BackupJob* job, const Prune& prune = nullptr);

  // Counts bytes against the bandwidth limit.
  void Charge(uint64_t stored_bytes);
  Instant free_at() const { return bandwidth_.FreeAt(); }

 private:
  absl::Status Open(const LocationSettings& settings);
  absl::Status Read(bool thorough);
  absl::Status ReadHolds(const std::string& series);
  void WatchUploads();
  uint32_t CountDamaged() const;
  void Report(BackupLocation& record) const;
  absl::Status ChangeRecord(const std::function<absl::Status(BackupLocation&)>& change);

  // In commit.cc.
  void ReportWriters(BackupLocation& record) const;
  absl::Status CheckWritable(const BackupLocation& record) const;
  absl::Status CheckIssued(const std::set<uint64_t>& numbers);
  absl::Status CheckClaims();
  absl::Status Accept(Change& change, const BackupJob* job);
  absl::Status AcceptWithoutIndex(Series& series, const BackupNumbers& dropped);
  absl::Status Collect(const Series& series, const Audit& audit, const BackupNumbers& dropped);

  Cluster& cluster_;
  const std::string key_;
  LocationSettings settings_;
  std::shared_ptr<Repository> repository_;
  AllSeries series_;
  std::set<uint64_t> claims_;  // of this cluster's uuid
  Holds holds_;
  SendMarks send_marks_;
  // The cluster that has sent back changes, by the series and id of their origin.
  std::map<std::pair<std::string, std::string>, std::string> senders_;
  struct LastCommit {
    uint64_t number = 0;  // changes with each commit
    Instant seen_at;      // for the first time
  };
  std::map<std::string, LastCommit> last_commits_;  // by group
  bool was_read_ = false;
  absl::Status status_;  // of the last refresh
  Instant next_refresh_;
  block::TokenBucket bandwidth_;
};

using Locations = std::map<std::string, Location>;  // by key

}  // namespace storpool::backup
