// The controller's calls about which node has a volume, and how it is.
//
// Always holds: metadata decides whether a second node may write, in the command that attaches; an
// unpublish that has answered has fenced the node, whether that lives or not.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/csi/inventory.h"
#include "third_party/csi/storpool/csi.pb.h"

namespace storpool::csi {

absl::StatusOr<ControllerPublishVolumeResponse> Publish(
    const Inventory& inventory, const ControllerPublishVolumeRequest& request);
absl::StatusOr<Nothing> Unpublish(const Inventory& inventory,
                                  const ControllerUnpublishVolumeRequest& request);

absl::StatusOr<VolumeResponse> GetVolume(const Inventory& inventory, const VolumeRequest& request);
absl::StatusOr<ListVolumesResponse> ListVolumes(const Inventory& inventory,
                                                const ListRequest& request);
absl::StatusOr<VolumeHealthResponse> GetVolumeHealth(const Inventory& inventory,
                                                     const VolumeRequest& request);
absl::StatusOr<ControllerListVolumeHealthResponse> ListVolumeHealth(const Inventory& inventory,
                                                                    const ListRequest& request);

// Volumes and snapshots whose ids are not among `known`, a line each, for people.
absl::StatusOr<std::vector<std::string>> ListUnclaimed(const Inventory& inventory,
                                                       const std::set<std::string>& known);

}  // namespace storpool::csi
