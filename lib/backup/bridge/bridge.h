// The bridge: runs the jobs and schedules of one cluster. One thread; calls block.
//
// Invariants: it keeps nothing that it cannot read again from metadata and the locations, so it may
// be killed at any point. Of several bridges one leads, and the others wait to take over. Jobs take
// turns, except that those of one volume or backup run in the order of their creation.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/backup/bridge/catalog.h"
#include "lib/backup/bridge/task.h"

namespace storpool::backup {

class Bridge {
 public:
  // `host` outlives it. `slice` is how long a job runs before it saves its progress and yields.
  explicit Bridge(Host& host, Duration slice = Duration::Seconds(5))
      : cluster_(host), slice_(slice) {}

  // Does the next piece of work. Returns false if there was none.
  absl::StatusOr<bool> Step();
  // Until the host stops.
  void Run();

 private:
  absl::Status FollowState();
  absl::Status KeepUp();
  absl::Status Follow(const std::vector<Copy>& copies);
  absl::Status DetachUnused();
  std::string UpkeepSignature() const;
  const BackupJob* BlockerOf(const BackupJob& job) const;
  std::optional<BackupJob> NextJob() const;
  absl::StatusOr<bool> RunTask(const Slice& slice);
  absl::Status RunSlice(BackupJob job);
  absl::Status Postpone(BackupJob& job, const absl::Status& why);
  absl::Status Finish(BackupJob& job, const absl::Status& outcome);
  void LogProblem(const absl::Status& status);

  Cluster cluster_;
  const Duration slice_;
  Locations locations_;
  Catalog catalog_{cluster_};
  std::map<uint64_t, std::unique_ptr<Task>> tasks_;  // by job
  std::map<uint64_t, uint64_t> last_turns_;          // likewise
  uint64_t turns_ = 0;
  bool led_ = false;
  std::string upkeep_signature_;
  Instant next_upkeep_;
  absl::Status last_problem_;
};

}  // namespace storpool::backup
