// What metadata, the bridge and storpoolctl share about jobs and the names of backups. Pure.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "lib/backup/state/state.h"

namespace storpool::backup {

bool IsActive(const BackupJob& job);
// Started by a schedule, or by following a location.
bool IsAutomatic(const BackupJob& job);
// Its error then names that upload, and nothing has failed.
bool WaitsForUpload(const BackupJob& job);
bool IsUpload(const BackupJob& job);
bool IsDownload(const BackupJob& job);
bool IsPlan(const BackupJobCreateRequest& request);
// Of a deletion.
bool IsDelayed(const BackupJobCreateRequest& request);
// Whether the job names this backup, which is at the job's location.
bool IsAbout(const BackupJob& job, const BackupInfo& info);
// Of a backup of this cluster: the job that can finish it, an active one first; or nullptr.
const BackupJob* FindUpload(const State& state, const std::string& location_key,
                            const BackupInfo& info);
// Of a backup of this cluster: whether it is unfinished, and no job can finish it.
bool IsAbandoned(const State& state, const std::string& location_key, const BackupInfo& info);

// The feature level of the bridges that know plans, `cluster`, `partial` and `with_settings`.
inline constexpr uint32_t kBridgeLevel = 5;
bool NeedsBridgeLevel(const BackupJobCreateRequest& request);
// An older bridge would ignore these.
absl::Status CheckBridgeKnows(const BackupJobCreateRequest& request, const BackupBridge& bridge);

// Gives it an id, and forgets the oldest finished jobs.
BackupJob& AddJob(State& state, BackupJob job);

// Empty unless the SEND_BACK with this job id, or a later one, is not marked at the location yet.
std::string UnmarkedWarning(const BackupLocation& location, uint64_t job);

// Forgets the failed uploads that `newer` takes the place of, and given-up jobs that it repeats.
void ForgetSuperseded(const BackupJob& newer, State& state);

// Takes the snapshots that a job of this kind uploads.
SnapshotCreateRequest SnapshotsFor(const BackupJobCreateRequest& request, const std::string& key);
void AddItems(const SnapshotCreateAnswer& snapshots, uint32_t branch, BackupJob& job);
// For FAIL_BACK. An empty volume stands for a name that is not in use.
void AddTarget(const Volume& volume, BackupJob& job);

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

bool IsGood(const BackupInfo& info);
bool IsMetadata(const BackupInfo& info);
bool IsSentBack(const BackupInfo& info);
// "ok", "uploading", "damaged", "foreign", or "changes" if it needs the backup that it was made
// since.
std::string StateText(const BackupInfo& info);

}  // namespace storpool::backup
