// What the drives of a join or a new disk are to the cluster: which may be kept, and which may be
// formatted. Blocks.
//
// Invariant: `erase` never destroys a disk on which volumes may depend, nor the journal of a disk
// that stays.
#pragma once

#include <cstdint>
#include <map>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "lib/host/plan.h"

namespace storpool::host {

// A disk's id is used again after it is forgotten. This takes the id from each drive of `plan` that
// is not the store which `stores` has for that id.
void DropFormerIds(const std::map<uint32_t, uint64_t>& stores, HostPlan& plan);
absl::Status DropFormerIds(rpc::AdminClient& admin, HostPlan& plan);

// For the drives of `plan` that do not keep their ids in `enrollment`. `replaced`: a disk that is
// given up anyway, or 0.
absl::Status CheckMayFormat(rpc::AdminClient& admin, const HostPlan& plan,
                            const Host::Enrollment& enrollment, bool erase, uint32_t replaced = 0);

// The new ones must have space for the copies of the disks that the plan forgets.
absl::Status CheckHaveSpace(rpc::AdminClient& admin, const HostPlan& plan,
                            absl::Span<const uint32_t> ids);

// For those that keep their ids: a disk without its journal would never come up.
absl::Status CheckHaveJournals(const HostPlan& plan, absl::Span<const uint32_t> ids);

}  // namespace storpool::host
