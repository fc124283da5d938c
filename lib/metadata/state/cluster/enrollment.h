// Chooses the ids of a host that joins.
//
// Invariants: no id is given to two hosts, even if they join at once, and a host that asks again
// gets the same ids. Logs are replayed, so the result for a given input never changes.
#pragma once

#include "absl/status/statusor.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

inline constexpr uint32_t kDiskIdsPerHost = 100;  // by convention, node 3 has disks 301, 302, ...

// The host's record as the request would leave it.
absl::StatusOr<Host> PlanEnrollment(const Records& r, const HostEnrollRequest& request);

// `former`: the id that the host had, or 0.
absl::StatusOr<uint32_t> ChooseHostId(const Records& r, uint32_t former, bool has_disks);
absl::Status CheckRackName(const std::string& rack);  // An empty one passes.

}  // namespace storpool::metadata
