// The blocks that some disk has found damaged, and that no mirror has repaired. Pure.
#pragma once

#include <cstdint>
#include <set>
#include <utility>

#include "lib/metadata/leader/leader.h"

namespace storpool::health {

// For each such block, its volume and the disks that may have a good copy. Never without a disk.
using Damage = std::set<std::pair<const Volume*, std::set<uint32_t>>>;

Damage DamageOf(const metadata::Leader& leader);
// Before a disk that is out is given up.
absl::Status CheckIsNotLastGoodCopy(uint32_t disk, const metadata::Leader& leader);

}  // namespace storpool::health
