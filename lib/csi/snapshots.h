// The controller's calls about snapshots: single ones, groups of one instant, and their blocks.
//
// Always holds: a snapshot tells its volume also when that is gone; a call that is repeated finds
// what the first one has made.
#pragma once

#include <functional>

#include "absl/status/statusor.h"
#include "lib/csi/inventory.h"
#include "third_party/csi/storpool/csi.pb.h"

namespace storpool::csi {

absl::StatusOr<SnapshotResponse> CreateSnapshot(const Inventory& inventory,
                                                const CreateSnapshotRequest& request);
absl::StatusOr<Nothing> DeleteSnapshot(const Inventory& inventory, const SnapshotRequest& request);
absl::StatusOr<SnapshotResponse> GetSnapshot(const Inventory& inventory,
                                             const SnapshotRequest& request);
absl::StatusOr<ListSnapshotsResponse> ListSnapshots(const Inventory& inventory,
                                                    const ListSnapshotsRequest& request);

absl::StatusOr<GroupSnapshotResponse> CreateGroup(const Inventory& inventory,
                                                  const CreateVolumeGroupSnapshotRequest& request);
absl::StatusOr<Nothing> DeleteGroup(const Inventory& inventory,
                                    const GroupSnapshotRequest& request);
absl::StatusOr<GroupSnapshotResponse> GetGroup(const Inventory& inventory,
                                               const GroupSnapshotRequest& request);

// `send` says false when nobody listens any more.
using SendBlocks = std::function<bool(const GetMetadataResponse& blocks)>;
absl::Status SendAllocated(const Inventory& inventory, const GetMetadataAllocatedRequest& request,
                           const SendBlocks& send);
absl::Status SendDelta(const Inventory& inventory, const GetMetadataDeltaRequest& request,
                       const SendBlocks& send);

}  // namespace storpool::csi
