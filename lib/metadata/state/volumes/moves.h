// A volume that moves to another template, or gets a placement of its own (design 6.11). It begins
// a new lineage there, whose foreign parent is the layer that it had, filled in the background.
//
// Invariant: a volume changes its lineage only while it has no session, and no request of a former
// one can turn up. The sessions of an attached volume are therefore fenced first (9.14).
#pragma once

#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Where the request would move the volume; none if nowhere. Its id is 0 if the table is yet to be
// made.
std::optional<Table> DestinationOf(const Records& r, const VolumeUpdateRequest& update,
                                   const Volume& volume);
// The fewest copies that the volume's writes need there.
uint32_t MinCopiesAt(const Records& r, const VolumeUpdateRequest& update, Volume volume,
                     const Table& place);
// Applies the request's template and placement. For an attached volume it only begins an operation.
absl::Status ChangePlace(Records& r, const UpdateVolume& c, Volume& volume, Outcome& out);
// The operation that is moving the volume, or nullptr.
const OperationRecord* MoveOf(const Records& r, const Volume& volume);
// Why a command must wait for the operation on the volume's lineage: a move or a snapshot.
absl::Status BusyWithOperation(const Records& r, const Volume& volume);
// Whether its fences are done, so that AdvanceMove can finish it.
bool IsReadyToFinish(const Records& r, const VolumeMove& move);

}  // namespace storpool::metadata
