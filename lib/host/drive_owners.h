// Keeps a join or a new disk from formatting what the cluster still uses. Blocks.
//
// Invariant: `erase` never destroys a disk on which volumes may depend, nor the journal of a disk
// that stays.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "lib/host/plan.h"

namespace storpool::host {

// For the drives of `plan` that do not keep their ids in `enrollment`. `replaced`: a disk that is
// given up anyway, or 0.
absl::Status CheckMayFormat(rpc::AdminClient& admin, const HostPlan& plan,
                            const Host::Enrollment& enrollment, bool erase, uint32_t replaced = 0);

}  // namespace storpool::host
