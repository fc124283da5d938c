// The version of a volume or snapshot, for conditional updates. It changes with the volume, and
// returns to an earlier value if the volume is changed back.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "storpool/v1/cluster.pb.h"

namespace storpool::metadata {

std::string VersionOf(const Volume& volume);
// kFailedPrecondition unless it is at `version`; an empty one is any.
absl::Status CheckVersion(const Volume& volume, const std::string& version);

}  // namespace storpool::metadata
