// The projects for which backups and their jobs were made.
//
// Invariant: a project is known by its name and its id, so a later one of that name is another.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "storpool/v1/admin.pb.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::backup {

// The one whose prefix the name has; without a name if there is none.
const ProjectInfo& ProjectOfName(const ProjectListAnswer& projects, const std::string& name);
// kAborted if the project that a restore was for has been deleted.
absl::Status CheckProjectOfJob(const ProjectListAnswer& projects, const BackupJob& job);
// Of an own backup whose volume is gone or renamed: whether its name is no longer its project's.
bool IsOfFormerProject(const ProjectListAnswer& projects, const BackupInfo& info);

}  // namespace storpool::backup
