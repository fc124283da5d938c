// What each daemon shows to Prometheus (docs/operations/monitoring.md). Pure.
//
// Always holds: names and labels that were released keep their meanings.
#pragma once

#include <string>

#include "storpool/v1/admin.pb.h"
#include "storpool/v1/figures.pb.h"

namespace storpool::metrics {

std::string TextOf(const NodeFigures& node);
std::string TextOf(const ClientFigures& client);

// Of the daemon of metadata that leads. Those that follow say only that, so nothing is there twice.
std::string TextOfLeader(const StatusAnswer& status, const ServiceListAnswer& services,
                         const DiskListAnswer& disks, const GovernorStatusAnswer& governor,
                         const MaintenanceListAnswer& maintenance,
                         const TemplateListAnswer& templates, const HostListAnswer& hosts,
                         const ProjectListAnswer& projects);
std::string TextOfFollower();

}  // namespace storpool::metrics
