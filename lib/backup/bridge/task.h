// A job while the bridge works on it, a slice of some seconds at a time.
//
// Invariant: a task can be dropped at any point, and another made from the job as it was last
// saved. The bridge does that after every error, so a retry and a restart take the same path.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "lib/backup/bridge/location.h"

namespace storpool::backup {

// One turn of a task.
struct Slice {
  Cluster& cluster;
  Location& location;
  BackupJob& job;  // saved after the turn, unless that fails
  Instant end;

  bool IsOver() const { return cluster.host().clock().Now() >= end; }
  // Counts transferred bytes, and waits for the bandwidth limit, at most until the end.
  absl::Status Transferred(uint64_t stored_bytes) const;
  bool HasItem() const { return job.item() < static_cast<uint32_t>(job.items_size()); }
  const BackupJob::Item& item() const { return job.items(static_cast<int>(job.item())); }
  // Returns whether that was the last one.
  bool FinishItem() const;
  // "backup ID of 2026-01-31T12:00:00Z, 5 min 3 s old"
  std::string Describe(const BackupInfo& info) const;
};

// Of a failover or failback: kAborted if there are any, and the job is not forced.
absl::Status CheckDoubts(const BackupJob& job, const std::vector<std::string>& doubts);

// Why a job cannot use this backup yet, which is unfinished or lacks members of its group, as just
// read. IsWaiting while its upload can go on; else kAborted, with `remedy` at the end.
absl::Status WhyIncomplete(const Slice& slice, const BackupInfo& info, const std::string& subject,
                           const std::string& remedy);
// Whether nothing has failed: the job only waits for an upload.
bool IsWaiting(const absl::Status& status);

class Task {
 public:
  virtual ~Task() = default;
  // Returns whether the job is done.
  virtual absl::StatusOr<bool> Run(const Slice& slice) = 0;
};

// nullptr for an unknown kind.
std::unique_ptr<Task> MakeTask(JobKind::Kind kind);

std::unique_ptr<Task> MakeUploadTask();
std::unique_ptr<Task> MakeMetadataTask();
std::unique_ptr<Task> MakeDownloadTask();
std::unique_ptr<Task> MakeFailOverTask();
std::unique_ptr<Task> MakeFailBackPlanTask();

}  // namespace storpool::backup
