// The commands about backups, locations, schedules and the second site.
#pragma once

#include <vector>

#include "cli/commands/commands.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::cli {

std::vector<Command> BackupCommands();
std::vector<Command> LocationCommands();
std::vector<Command> ScheduleCommands();
std::vector<Command> SiteCommands();

// Creates a job and, if `waits`, shows its progress until it ends or keeps failing.
absl::StatusOr<Output> RunBackupJob(Session& session, const BackupJobCreateRequest& request,
                                    bool waits);
// Of this kind, at LOCATION, for each VOLUME.
BackupJobCreateRequest JobRequestOf(BackupJobCreateRequest::Kind kind, const Arguments& arguments);
absl::StatusOr<Output> ChangeOutput(const absl::StatusOr<BackupChangeAnswer>& answer);
Parameter NoWaitParameter();

}  // namespace storpool::cli
