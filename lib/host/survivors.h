// Which hosts have survived the loss of metadata's quorum, and what the others take with them, as
// far as a survivor's own copy of the state shows. Pure.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::host {

struct Survivors {
  std::vector<std::string> lost;
  std::vector<std::string> others;    // the remaining hosts with a node, and the witness
  std::vector<std::string> with_log;  // of those, the ones whose metadata daemon answers or may
  std::vector<std::string> clients;   // hosts that listen nowhere, so they may be lost or not
  std::vector<std::string> exposed;   // volumes with a copy on a lost host
  std::vector<std::string> stranded;  // of those, with data that is current only there
};

// Where the nodes and metadata daemons of all hosts listen.
std::vector<std::string> AddressesOfHosts(const metadata::Records& r);

// `answering`: of those addresses. `without`: the lost hosts; empty: all that are silent. Fails if
// one of these is unknown, is `self`, or answers.
absl::StatusOr<Survivors> FindSurvivors(const metadata::Records& r, const std::string& self,
                                        const std::set<std::string>& answering,
                                        const std::vector<std::string>& without);

// Whole sentences, each on a line.
std::string DescribeRisk(const Survivors& survivors);

}  // namespace storpool::host
