// What a project's token is told about the health of its volumes. Pure.
//
// Invariant: the texts name only the project's own volumes, and no host, disk or other project.
#pragma once

#include <string>

#include "lib/metadata/leader/leader.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::health {

// Adds reasons, the worst first, and warnings.
void AddHealthOfProject(const metadata::Leader& leader, const std::string& project, Instant now,
                        StatusAnswer& answer);

}  // namespace storpool::health
