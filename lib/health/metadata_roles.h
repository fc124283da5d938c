// Which hosts should run the metadata daemons. Pure.
//
// Invariant: the steps lead to three daemons in as many sites as there are, with a witness as a
// site of its own; without sites, in as many racks. A daemon retires only while more than three
// vote.
#pragma once

#include <set>
#include <string>

#include "lib/health/hosts.h"

namespace storpool::health {

inline constexpr size_t kMetadataDaemonsWanted = 3;

// Active hosts that are up and whose daemon stands by.
std::set<std::string> StandbyHosts(const HostsView& view);

// The hosts that should take up the metadata role.
struct RoleCandidates {
  std::set<std::string> all;
  std::set<std::string> preferred;  // in a site, or else a rack, without a daemon
};
RoleCandidates MetadataCandidates(const HostsView& view);

// The site, or without sites the rack, whose loss would end the quorum; empty if there is none.
std::string PlaceWithQuorum(const HostsView& view);
// The host whose daemon should return to standing by; empty if there is none.
std::string HostToRetire(const HostsView& view);

}  // namespace storpool::health
