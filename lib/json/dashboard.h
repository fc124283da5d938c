// The data of the dashboard. Its form is private to lib/dashboard/page, and not part of the JSON
// API.
#pragma once

#include "lib/json/json.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::json {

// Fetched every second, so its size does not depend on the number of volumes.
Json DashboardState(const StatusAnswer& status, const DiskListAnswer& disks,
                    const GovernorStatusAnswer& governor, const TrafficListAnswer& traffic,
                    const ServiceListAnswer& services, const TemplateListAnswer& templates,
                    const MetadataStatusAnswer& metadata, const HostListAnswer& hosts,
                    const ProjectListAnswer& projects);

Json DashboardVolumes(const VolumeListAnswer& volumes, const VolumeStatusAnswer& statuses,
                      const AttachListAnswer& attachments);

// Each snapshot, with the volumes that were cloned from it.
Json DashboardSnapshots(const VolumeListAnswer& volumes, const VolumeListAnswer& snapshots);

Json DashboardSpace(const SpaceListAnswer& space);

}  // namespace storpool::json
