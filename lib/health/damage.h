// The blocks that some disk has found damaged, and that no mirror has repaired. Pure.
#pragma once

#include <cstdint>
#include <set>
#include <utility>

#include "lib/metadata/leader/leader.h"

namespace storpool::health {

// For each such block, its volume and the disks that may have a good copy. Never without a disk. On
// a disk that has more than it lists, any block may be one.
using Damage = std::set<std::pair<const Volume*, std::set<uint32_t>>>;

Damage DamageOf(const metadata::Leader& leader);
// The disks that have a copy of the block, and are not up.
std::set<uint32_t> AbsentMirrorsOf(const LostBlock& block, const metadata::State& state);
// Both are about a disk that is out. The second also refuses while the other copies are down: they
// may have damage that this leader has not heard of.
absl::Status CheckIsNotLastGoodCopy(uint32_t disk, const metadata::Leader& leader);
absl::Status CheckMayBeGivenUp(uint32_t disk, const metadata::Leader& leader);

}  // namespace storpool::health
