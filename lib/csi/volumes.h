// The controller's calls about volumes, as admin commands. It keeps nothing: metadata has it all.
//
// Always holds: a call that is cut off at any step and repeated does what one would have done.
#pragma once

#include "absl/status/statusor.h"
#include "lib/csi/inventory.h"
#include "third_party/csi/storpool/csi.pb.h"

namespace storpool::csi {

absl::StatusOr<VolumeResponse> CreateVolume(const Inventory& inventory,
                                            const CreateVolumeRequest& request);
absl::StatusOr<Nothing> DeleteVolume(const Inventory& inventory, const VolumeRequest& request);
absl::StatusOr<ControllerExpandVolumeResponse> ExpandVolume(
    const Inventory& inventory, const ControllerExpandVolumeRequest& request);
absl::StatusOr<Nothing> ModifyVolume(const Inventory& inventory,
                                     const ControllerModifyVolumeRequest& request);
absl::StatusOr<ValidateVolumeCapabilitiesResponse> ValidateCapabilities(
    const Inventory& inventory, const ValidateVolumeCapabilitiesRequest& request);
absl::StatusOr<GetCapacityResponse> GetCapacity(const Inventory& inventory,
                                                const GetCapacityRequest& request);

// As CSI shows it.
Volume VolumeOf(const storpool::Volume& volume);

}  // namespace storpool::csi
