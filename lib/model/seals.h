// The seals by which nodes know that a grant or a line comes from metadata. A restricted host can
// show them, but not make them.
#pragma once

#include <cstdint>
#include <string_view>

#include "lib/base/cluster_keys.h"
#include "lib/model/grant.h"

namespace storpool::model {

Digest SealOfGrant(const ClusterKey& key, uint64_t serial, const Grant& grant);
// `line`: a serialized storpool.Line.
Digest SealOfLine(const ClusterKey& key, std::string_view line);

}  // namespace storpool::model
