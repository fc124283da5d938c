// What metadata, the bridge and storpoolctl share about jobs and the names of backups. Pure.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "lib/backup/state/state.h"

namespace storpool::backup {

bool IsActive(const BackupJob& job);
// Started by a schedule, or by following a location.
bool IsAutomatic(const BackupJob& job);
bool IsUpload(const BackupJob& job);

// Gives it an id, and forgets the oldest finished jobs.
BackupJob& AddJob(State& state, BackupJob job);

// Forgets the failed uploads that `newer` takes the place of.
void ForgetSuperseded(const BackupJob& newer, State& state);

// Takes the snapshots that a job of this kind uploads.
SnapshotCreateRequest SnapshotsFor(const BackupJobCreateRequest& request, const std::string& key);
void AddItems(const SnapshotCreateAnswer& snapshots, BackupJob& job);

// A line for whoever has started the job. Only the first ones are kept.
void AddResult(BackupJob& job, const std::string& text);

// "backup", "fail over".
std::string KindText(const BackupJob& job);
// "db1, log1"; empty if the job is about a whole location.
std::string SubjectText(const BackupJob& job);

// "queued", "running", "retrying", "done" or "failed".
std::string StateText(const BackupJob& job);
int PercentDone(const BackupJob& job);
// It keeps failing, or has failed to make a backup or a copy that nothing has replaced.
bool NeedsAttention(const BackupJob& job);

// Whether whoever waits for the job should stop: it has ended, or keeps failing.
bool HasOutcome(const BackupJob& job);
// Of such a job. kAborted stands for StorPool's `busy`.
absl::Status OutcomeOf(const BackupJob& job);
// For a caller who stops waiting.
absl::Status NoBridgeError(const BackupJob& job);

// The cluster's uuid in a series.
std::string ClusterOf(const std::string& series);
// Another id of the backup, which differs between clusters of the same name.
std::string UniqueIdOf(const BackupInfo& info);
bool IsGood(const BackupInfo& info);
bool IsMetadata(const BackupInfo& info);
// "ok", "uploading", "damaged", or "changes" if it needs the backup that it was made since.
std::string StateText(const BackupInfo& info);

}  // namespace storpool::backup
