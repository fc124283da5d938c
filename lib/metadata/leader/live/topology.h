// Where the copies are, and who hears whom: what the choice of the serving group reads. The leader
// passes the present one, and the question "what if this is lost?" a changed copy. Pure.
//
// Invariant: a copy of a Topology is cheap, because the chains are shared.
#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/base/limits.h"
#include "lib/metadata/leader/live/chain_company.h"
#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

// Which copies of a chain count. Those on a node that is down are listed too.
enum class Copies {
  kCurrent,  // that have every acknowledged write, whatever change of members is under way
  kHoped,    // also those that may be current again soon
  kPlanned,  // as placement wants them
};

struct Topology {
  struct Chain {
    uint8_t count = 0;
    bool is_changing = false;  // not open, or a member is syncing
    std::array<uint8_t, kChainMembersMax> nodes = {};
    std::array<uint16_t, kChainMembersMax> disks = {};
    NodeSet all = 0;  // `nodes`
  };
  struct Table {
    uint32_t id = 0;
    uint32_t replication = 0;
    uint32_t needed = 1;  // copies, for the writes of all its volumes
    uint64_t lineages = 0;
    std::vector<Chain> chains;  // by index
  };
  // A volume or snapshot on one table.
  struct Use {
    const Volume* volume;
    uint32_t first, chains;  // by index; they wrap around
    uint32_t needed;         // copies, for its writes
  };
  // One that has attachments.
  struct Client {
    std::string host;
    NodeSet home = 0;    // the nodes of its host, or else of its site
    NodeSet misses = 0;  // that it does not hear
    bool is_restricted = false;
    uint32_t attachments = 0;
    std::vector<uint32_t> tables;  // only if it misses a node
  };

  // Of the nodes in `among`.
  uint32_t CopiesOf(const Chain& chain, NodeSet among) const;
  NodeSet NodesOf(const Chain& chain) const;  // that are up, and have a copy
  // Empty for an unknown host.
  NodeSet NodesOfHost(const std::string& host) const;
  // Also those of the trash. The first call reads all volumes of `state`.
  const std::vector<Use>& UsesOf(uint32_t table) const;

  const State* state = nullptr;  // It does not change while this lives. nullptr: there are no uses.
  std::shared_ptr<std::optional<std::map<uint32_t, std::vector<Use>>>> uses =
      std::make_shared<std::optional<std::map<uint32_t, std::vector<Use>>>>();
  std::shared_ptr<const std::map<uint32_t, Table>> tables;
  std::shared_ptr<const std::map<std::string, NodeSet>> hosts;  // "node ID" if it names none
  std::vector<NodeSet> sites;
  std::vector<NodeSet> daemons;  // the nodes on the host of each metadata daemon
  NodeSet nodes = 0, up = 0;
  NodeSet former_group = 0;  // that has served so far
  std::bitset<kDiskIdMax + 1> lost_disks;
  Cuts cuts;
  std::map<uint32_t, Client> clients;  // by id
};

// The least of `values`, which go by the index of the chain, on the chains of `use`. `of_table` is
// the least of them all.
int8_t LeastOn(const Topology::Use& use, const std::vector<int8_t>& values, int8_t of_table);

// With all nodes that are registered as up, but without `daemons`, cuts and what clients miss.
Topology TopologyOf(const State& state, const LiveView& live, Copies copies);
// Adds the links that have been bad since `until` or longer.
void AddBadLinks(const State& state, const LiveView& live, Instant until, Topology& topology);
void AddMisses(const State& state, uint32_t client, NodeSet nodes, Topology& topology);

}  // namespace storpool::metadata
