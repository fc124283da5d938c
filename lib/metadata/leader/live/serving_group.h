// Who serves while not all hear each other (design 6.19). Pure.
//
// Invariant: one group of nodes that all hear each other keeps all its copies in every chain.
// Judged chain by chain, each would stay where most of its copies are, and no client would reach
// all chains of its volume.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "lib/metadata/leader/live/chain_company.h"
#include "lib/metadata/leader/live/topology.h"

namespace storpool::metadata {

// How good a group is. Each field decides only if those before it are equal.
struct GroupRank {
  int64_t volumes = 0;  // minus those for which it lacks copies
  int64_t chains = 0;   // with data, for which it has enough
  bool serves_now = false;
  bool has_quorum = false;  // of the metadata daemons
  bool is_safe = false;     // it keeps two copies of everything that has them, or is a whole site
  int64_t attachments = 0;  // of the full members that reach all of it
  int64_t copies = 0;
  int64_t restricted_attachments = 0;
  auto operator<=>(const GroupRank&) const = default;

  std::pair<int64_t, int64_t> served() const { return {volumes, chains}; }
};

struct ServingGroup {
  NodeSet nodes = 0;
  GroupRank rank;
};

// The best group of nodes that are up; on a tie, that with the lowest ids.
ServingGroup BestGroup(const Topology& topology);
// What follows from that group and from the clients' links for every chain.
ChainCompany CompanyOf(const Topology& topology);
// Whether it leaves only one of several copies of some chain.
bool LeavesLastCopy(const Topology& topology, const ChainCompany& company);

// The topology as a leader on that host would hear it.
Topology SeenFrom(const std::string& host, Topology topology);

// The sites that have nodes up, but none in the serving group, each with a site that it misses.
std::map<std::string, std::string> CutOffSites(const State& state, const LiveView& live);

}  // namespace storpool::metadata
