// The remedies that add a host, or do without one. Pure.
//
// Invariant: each is complete, from the join token to the join, so that no finding is left with a
// part of a repair.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "lib/health/findings.h"
#include "lib/metadata/leader/live/chain_company.h"

namespace storpool::health {

// `site` may be empty.
Steps StepsToJoinWithDisks(const metadata::State& state, const std::string& site = "");
Steps StepsToJoinWitness();
// Gives the groups a disk in one of `domains` where they have none: by a disk that is there, by a
// new drive, or else by a new host.
void RemedyByOtherDomain(const metadata::State& state,
                         const std::map<std::string, metadata::NodeSet>& domains,
                         const std::set<std::string>& groups, const std::string& text,
                         FindingDraft& draft);
// Empty if no command replaces it: pods and appliances join by themselves.
Steps StepsToReplaceHost(const metadata::State& state, const std::string& name);
// For a client that is lost.
Steps StepsToDetachAll(const metadata::State& state, uint32_t client);
// For a host that is lost.
Steps StepsToRemoveHost(const metadata::State& state, const HostInfo& host);

}  // namespace storpool::health
