// What the cluster of fake_objects.h says of its health and its work.
#pragma once

#include <cstdint>
#include <string>

#include "storpool/v1/admin.pb.h"

namespace storpool::cli {

// Findings for its reasons, and its capacity.
void AddExplanations(StatusAnswer& status);
GovernorStatusAnswer WorkOfGovernor();
// Only node 1 may be stopped.
MaintenanceStatusAnswer FaultToleranceOf(uint32_t node);
// Only the loss of a single disk is survived.
WhatIfAnswer EffectsOfLoss(const WhatIfRequest& request);
MaintenanceListAnswer NodesInMaintenance();
// Only the one of this name, unless it is empty.
HostListAnswer HostsNamed(const std::string& name);
// One volume for each kind of loss.
RecoverAnswer PlannedRecovery();

}  // namespace storpool::cli
