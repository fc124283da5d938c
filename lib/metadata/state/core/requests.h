// Requests that their callers have given an id, so that they can say them again when the answer was
// lost: what was done is answered, and not done again.
//
// Invariants: the newest kRequestsKept that were done are known, those of projects as far as they
// have room (metadata_budget.h). One that failed is not among them, nor one whose snapshots could
// not be made: said again, it is tried again.
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/status/statusor.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

inline constexpr size_t kRequestsKept = 10000;
inline constexpr size_t kRequestIdBytesMax = 128;

// nullptr if it was not done. kInvalidArgument if the id is that of another request.
absl::StatusOr<const RequestRecord*> FindDone(const Records& r, const RequestKey& request);
// Of the command that is being applied.
void KeepDone(Records& r, const RequestKey& request, const CommandResult& result);
// The operation was given up.
void ForgetDone(Records& r, uint64_t operation);

}  // namespace storpool::metadata
