// The settings of iSCSI and what controllers say, in the shapes of StorPool's API.
#pragma once

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/json/json.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::json {

Json IscsiConfig(const IscsiSettings& settings);
// Of these controllers; none: of all.
Json IscsiSessions(const IscsiListAnswer& answer, const std::vector<uint32_t>& controllers);
Json IscsiInterfaces(const IscsiListAnswer& answer, const std::vector<uint32_t>& controllers);

absl::StatusOr<IscsiChangeRequest> ReadIscsiChange(const Json& body);
absl::StatusOr<std::vector<uint32_t>> ReadControllersQuery(const Json& body);

}  // namespace storpool::json
