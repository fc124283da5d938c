// The answer of a dry run as JSON.
#pragma once

#include <string>

#include "lib/json/json.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::json {

// "destroyed", "changed" or "created".
std::string ActionOf(const Effect& effect);
Json JsonOf(const DryRunAnswer& answer);

}  // namespace storpool::json
