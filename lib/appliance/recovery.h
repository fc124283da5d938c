// Makes the metadata directory of a standalone appliance again, from the copy on its disks.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "lib/appliance/options.h"

namespace storpool::appliance {

// Fills the empty `folder`, with a new secret. Only reads the disks. kFailedPrecondition if one of
// the appliance's disks is not among them, unless `force` is set.
absl::Status RecoverMetadata(const ApplianceOptions& options, bool force,
                             const std::string& folder);

}  // namespace storpool::appliance
