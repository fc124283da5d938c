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
// kAborted if a restore would now serve another project than when its job was created.
absl::Status CheckProjectOfJob(const ProjectListAnswer& projects, const BackupJob& job);
// Of an own backup: whether its project is gone, or a later one has the prefix of its name.
// `volume` is what it was made of, or nullptr if that is gone.
bool IsOfFormerProject(const ProjectListAnswer& projects, const BackupInfo& info,
                       const Volume* volume);
// "acme:17"; empty for none.
std::string IdentityOf(const Project& project);

}  // namespace storpool::backup
