// How snapshots are made (design 9.3): at once of volumes that nobody writes, else by an operation
// that the leader carries out.
//
// Invariants: no session writes a snapshot, and a snapshot is seen only when all of its group are
// sealed.
#pragma once

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/volumes/new_volume.h"

namespace storpool::metadata {

// The record of a snapshot of the volume's newest layer. An empty name becomes "VOLUME@ID".
Volume NewSnapshot(const Records& r, const Volume& volume, uint64_t id, const std::string& name,
                   int64_t now_seconds);
absl::StatusOr<OperationRecord> PlanSnapshots(const Records& r, const CreateSnapshots& c);
// The clone of its only snapshot that the operation is for.
absl::StatusOr<NewVolume> PlanClone(const Records& r, const OperationRecord& record);
absl::Status StartSnapshots(Records& r, OperationRecord plan, Outcome& out);
// `clone`: of the snapshot, if one was asked for.
void FinishSnapshots(Records& r, const OperationRecord& record, std::optional<NewVolume> clone,
                     Outcome& out);

}  // namespace storpool::metadata
