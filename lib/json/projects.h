// Projects in JSON, for storpoolctl and the dashboard. StorPool has none.
#pragma once

#include "lib/json/json.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::json {

// A quota or maximum of 0 is no limit.
Json JsonOf(const ProjectInfo& info);
Json JsonOf(const ProjectListAnswer& answer);

}  // namespace storpool::json
