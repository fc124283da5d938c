// Findings, capacity, traffic, work in the background and maintenance, as JSON.
#pragma once

#include <string_view>

#include "absl/status/statusor.h"
#include "lib/json/json.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::json {

// "note", "warning", "degraded", "critical".
std::string WordOf(Finding::Severity severity);

Json JsonOf(const Finding::Remedy& remedy);
Json JsonOf(const Finding& finding);
Json JsonOf(const RaisedAlarm& alarm);
// `count` and `lastTime`, if it was repeated.
void AddRepeats(const RaisedAlarm& alarm, Json& json);
Json JsonOf(const SiteInfo& site);
Json JsonOf(const Capacity& capacity);
Json JsonOf(const Rates& rates);
Json JsonOf(const TrafficListAnswer& traffic);
Json JsonOf(const GovernorStatusAnswer& governor);
Json JsonOf(const MaintenanceStatusAnswer& outlook);
// StorPool's MaintenanceList.
Json JsonOf(const MaintenanceListAnswer& list);

absl::StatusOr<MaintenanceSetRequest> ReadMaintenanceSet(const Json& body);
absl::StatusOr<MaintenanceCompleteRequest> ReadMaintenanceComplete(const Json& body);

}  // namespace storpool::json
