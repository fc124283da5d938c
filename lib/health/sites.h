// The cluster by site, and what keeps it from outliving the loss of one (design 6.19). Pure.
#pragma once

#include "lib/health/findings.h"
#include "lib/health/what_if.h"

namespace storpool::health {

// sites.cc. Lists every site that a host names, also before sites take effect. Two hosts with
// a witness are a site each.
void AddSites(const HostsView& view, const Hosts& hosts, Capacity& capacity);

// findings_of_sites.cc. `capacity` has its sites.
Findings OfSites(const WhatIf& what_if, const Hosts& hosts, const Capacity& capacity);

}  // namespace storpool::health
