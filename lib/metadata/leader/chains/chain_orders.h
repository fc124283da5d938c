// What nodes are told of chains: names and opened epochs. Only what is applied, hence in the log;
// all of it is safe to repeat.
#pragma once

#include <cstdint>
#include <set>

#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

// To the serving members of these chains, as far as their newest config is not open (R21).
void SendNames(const Context& context, const std::set<uint32_t>& chains);
// To all members of these chains, as far as their newest config is open.
void SendOpened(const Context& context, const std::set<uint32_t>& chains);
// Both, for all chains of these disks.
void SendChainsOf(const Context& context, const std::set<uint32_t>& disks);

}  // namespace storpool::metadata
