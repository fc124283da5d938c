// Chooses the ids of a host that joins, or gives it those of a lost host.
//
// Invariants: no id is given to two hosts, even if they join at once, and a host that asks again
// gets the same ids. Logs are replayed, so the result for a given input never changes.
#pragma once

#include "absl/status/statusor.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

inline constexpr uint32_t kDiskIdsPerHost = 100;  // by convention, node 3 has disks 301, 302, ...
inline constexpr uint32_t kReplacementLevel = 6;

// The host whose place the request takes; nullptr if none, or if that has been removed since. Those
// of its disks that the enrollment omits are soft-ejected, until the new host has them forgotten.
const Host* ReplacedHost(const Records& r, const HostEnrollRequest& request);
// The host's record as the request would leave it.
absl::StatusOr<Host> PlanEnrollment(const Records& r, const HostEnrollRequest& request);

// `former`: the id that the host had, or 0.
absl::StatusOr<uint32_t> ChooseHostId(const Records& r, uint32_t former, bool has_disks);
absl::Status CheckRackName(const std::string& rack);  // An empty one passes.

}  // namespace storpool::metadata
