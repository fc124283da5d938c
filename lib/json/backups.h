// Locations, schedules, jobs and backups as JSON: for storpoolctl, the dashboard, and StorPool's
// calls about exports and remote snapshots.
#pragma once

#include <cstdint>

#include "lib/json/json.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::json {

Json JsonOf(const BackupLocation& location);
Json JsonOf(const BackupSchedule& schedule);
Json JsonOf(const BackupJob& job);
Json JsonOf(const BackupInfo& backup);
// The volumes whose newest good backup is oldest come first; `volumes_max` of them.
Json JsonOf(const BackupStatusAnswer& status, int64_t now_seconds, size_t volumes_max);

Json LocationsList(const BackupStatusAnswer& status);
Json ExportsList(const BackupStatusAnswer& status, const BackupListAnswer& list);
Json SnapshotsRemoteList(const BackupListAnswer& list);

}  // namespace storpool::json
