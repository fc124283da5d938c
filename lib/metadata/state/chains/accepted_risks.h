// Losses that an operator has accepted for the data of a table (RiskAcceptRequest).
//
// Invariant: an acceptance never covers a placement that is weaker than the one it was given for.
#pragma once

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/metadata/state/core/records.h"
#include "storpool/v1/admin_losses.pb.h"

namespace storpool::metadata {

absl::StatusOr<std::vector<uint32_t>> TablesAtRisk(const Records& r, const RiskAcceptRequest& c);

// What still holds of the table's acceptance; `min_copies` is what its volumes ask for now.
AcceptedRisk AcceptedRiskOf(const Table& table, uint32_t min_copies);

}  // namespace storpool::metadata
