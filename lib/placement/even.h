// New tables that use their disks evenly (design 5, 6.9): how many chains they get, and where these
// lie. Pure functions.
//
// What holds for every result: rows keep the rules of fill.h, and are what plan.h would leave as it
// is; each disk is head, middle and tail equally often, as far as the groups allow it. FillEvenly
// runs when a log is replayed: what it gives for some input never changes.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/placement/policy.h"

namespace storpool::placement {

// Chains per disk from which disks fill evenly: one more is 5 %.
inline constexpr uint64_t kEvenFrom = 20;

// A power of two from kChainsPerTableFirst to kChainsPerTableMax: the fewest with which equal disks
// differ by no more than a twentieth in chains, heads and tails. Where other tables (`elsewhere`)
// have given the disks many chains already, only in chains.
uint32_t ChainsForTable(const std::vector<Disk>& disks, const Policy& policy,
                        const std::map<DiskId, Load>& elsewhere);

// As FillTable.
absl::StatusOr<std::vector<Row>> FillEvenly(const std::vector<Disk>& disks, const Policy& policy,
                                            uint32_t chains,
                                            const std::map<DiskId, Load>& elsewhere);

}  // namespace storpool::placement
