// Sites whose nodes do not reach each other although metadata hears both (design 6.19). Pure.
//
// Invariant: one whole site leaves the chains. Judged node by node, each chain would stay where
// most of its copies are, and no client would reach all chains of its volume.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "lib/base/types.h"
#include "lib/metadata/leader/live/chain_company.h"
#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

// The sites that leave the chains, each with one that it does not reach. The complaints of
// restricted hosts decide only between sites that are alike in all else.
std::map<std::string, std::string> CutOffSites(const State& state, const Sites& sites,
                                               const LiveView& live);

// What follows from the bad links for chains. One between two sites counts only once the
// complaints that would show a cut, and which site is at fault, have had time to arrive.
ChainCompany CompanyOf(const State& state, const LiveView& live, Instant now);

}  // namespace storpool::metadata
