// Which controller is to have which address and which target (design 9.9). Pure.
//
// Always holds: something leaves a controller only for one that is fitter, or to go home; a portal
// that may be a machine's own address never does.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Of a controller, the worst first.
enum class Fitness {
  kGone,
  // A witness. Or for one target: can listen at none of its portals in a group that exports that.
  kTroubled,
  kBack,  // was gone a short while ago
  kSteady,
};
using Fitnesses = std::map<uint32_t, Fitness>;

// Who is to have it; 0: nobody.
uint32_t PlaceAddress(const IscsiPortalGroup& group, const IscsiAddress& address,
                      const Fitnesses& fitnesses);

struct TargetMove {
  uint64_t volume = 0;
  uint32_t from = 0, to = 0;  // 0: nobody
};
// `closed`: the IP addresses of portals at which their controllers cannot listen.
std::vector<TargetMove> PlaceTargets(const Records& r, const Fitnesses& fitnesses,
                                     const std::set<std::string>& closed);

}  // namespace storpool::metadata
