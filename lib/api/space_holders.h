// What holds the space of volumes, and why (design 9.15). Pure.
//
// Invariant: no text names an object that the caller's project may not see.
#pragma once

#include <cstdint>
#include <string>

#include "lib/metadata/leader/leader.h"

namespace storpool::api {

// Why a layer without a visible snapshot still takes space.
std::string WhyLayerStays(const metadata::Leader& leader, uint64_t lineage, uint32_t layer,
                          const std::string& project);
// The disks and their nodes that must be back before a removed layer is forgotten; empty: none.
std::string NodesAwaitedByRemoval(const metadata::State& state, uint64_t lineage);

}  // namespace storpool::api
