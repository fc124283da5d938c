#include "lib/metadata/leader/live/serving_group.h"

#include <algorithm>
#include <array>
#include <bit>
#include <vector>

#include "lib/metadata/state/cluster/sites.h"

namespace storpool::metadata {
namespace {

// Each independent cut doubles the number of groups. Large ones are found first.
constexpr size_t kGroupsMax = 64;

// Bron and Kerbosch, with a pivot: the groups that extend `group` by `open`, and that none of
// `done` could extend.
void AddGroups(const Cuts& cuts, NodeSet group, NodeSet open, NodeSet done,
               std::vector<NodeSet>& groups) {
  if ((open | done) == 0) return groups.push_back(group);
  const auto rivals = [&](uint32_t node) {
    return open & (cuts.From(OnlyNode(node)) | OnlyNode(node));
  };
  NodeSet choices = open;
  for (NodeSet rest = open | done; rest != 0; rest &= rest - 1) {
    const NodeSet some = rivals(FirstNode(rest));
    if (std::popcount(some) < std::popcount(choices)) choices = some;
  }
  for (; choices != 0 && groups.size() < kGroupsMax; choices &= choices - 1) {
    const NodeSet node = OnlyNode(FirstNode(choices)), near = ~(cuts.From(node) | node);
    AddGroups(cuts, group | node, open & near, done & near, groups);
    open &= ~node;
    done |= node;
  }
}

// A client that has not tried a link yet is taken to have the links of its host or site.
bool IsAtHome(const Topology& t, const Topology::Client& client, NodeSet group) {
  const NodeSet home = client.home & t.up & ~client.misses;
  return home == 0 || (home & group) != 0;
}

// `copies` goes by the index of the chain.
int64_t VolumesLacking(const Topology& t, uint32_t table, const std::vector<int8_t>& copies) {
  // By the copies that are needed: how many chains before each index have fewer.
  std::array<std::vector<uint32_t>, kReplicationMax + 1> lacking;
  for (uint32_t needed = 1; needed <= kReplicationMax; ++needed) {
    lacking[needed] = {0};
    for (size_t i = 0; i < 2 * copies.size(); ++i) {
      lacking[needed].push_back(lacking[needed].back() +
                                std::cmp_less(copies[i % copies.size()], needed));
    }
  }
  return std::ranges::count_if(t.UsesOf(table), [&](const Topology::Use& use) {
    const std::vector<uint32_t>& before = lacking[use.needed];
    return !use.volume->snapshot() && !use.volume->deleted() &&
           before[use.first + use.chains] != before[use.first];
  });
}

GroupRank RankOf(const Topology& t, NodeSet group) {
  GroupRank rank{.is_safe = true};
  for (const auto& [id, table] : *t.tables) {
    std::vector<int8_t> copies;
    int64_t served = 0;
    for (const Topology::Chain& chain : table.chains) {
      const uint32_t count = t.CopiesOf(chain, group);
      copies.push_back(static_cast<int8_t>(count));
      served += count >= table.needed;
      rank.copies += count;
      rank.is_safe = rank.is_safe && count >= std::min(table.replication, 2u);
    }
    if (table.lineages == 0) continue;
    rank.chains += served;
    if (served < std::ssize(copies)) rank.volumes -= VolumesLacking(t, id, copies);
  }
  const auto is_within = [&](NodeSet nodes) { return (nodes & t.up & ~group) == 0; };
  rank.serves_now = t.former_group != 0 && is_within(t.former_group);
  rank.has_quorum = std::ranges::count_if(t.daemons, is_within) * 2 > std::ssize(t.daemons);
  for (const NodeSet site : t.sites) {
    rank.is_safe = rank.is_safe || ((site & t.up) != 0 && is_within(site));
  }
  for (const auto& [id, client] : t.clients) {
    if ((client.misses & group) != 0 || !IsAtHome(t, client, group)) continue;
    (client.is_restricted ? rank.restricted_attachments : rank.attachments) += client.attachments;
  }
  return rank;
}

// Whether the table's chains can do without `unheard` at their ends: each that serves keeps enough
// copies, and a site that has all of them now still has.
bool CanAvoid(const Topology& t, const ChainCompany& company, const Topology::Table& table,
              NodeSet unheard) {
  std::vector<NodeSet> whole_before = t.sites, whole_after = t.sites;
  for (const Topology::Chain& chain : table.chains) {
    const NodeSet stay = company.Together(t.NodesOf(chain)), heard = stay & ~unheard;
    if (t.CopiesOf(chain, stay) < table.needed) continue;
    const NodeSet after = std::has_single_bit(heard) ? heard : stay;
    if (heard == 0 || t.CopiesOf(chain, after) < table.needed) return false;
    std::erase_if(whole_before, [stay](NodeSet site) { return (site & stay) == 0; });
    std::erase_if(whole_after, [after](NodeSet site) { return (site & after) == 0; });
  }
  return whole_before.empty() || !whole_after.empty();
}

}  // namespace

ServingGroup BestGroup(const Topology& topology) {
  std::vector<NodeSet> groups;
  if ((topology.cuts.From(topology.up) & topology.up) == 0) {
    groups = {topology.up};
  } else {
    AddGroups(topology.cuts, 0, topology.up, 0, groups);
  }
  ServingGroup best;
  for (const NodeSet group : groups) {
    const GroupRank rank = RankOf(topology, group);
    const bool has_lower_id = (group & OnlyNode(FirstNode(group ^ best.nodes))) != 0;
    if (best.nodes == 0 || rank > best.rank || (rank == best.rank && has_lower_id)) {
      best = {group, rank};
    }
  }
  return best;
}

// Clients that reach the whole group are served in any case. For another, mirrors leave only if
// that serves it and harms nobody; one that misses most nodes has rather lost its own link.
ChainCompany CompanyOf(const Topology& t) {
  const NodeSet group = t.cuts.empty() ? t.up : BestGroup(t).nodes;
  ChainCompany company(t.cuts, group);
  for (const bool of_group : {true, false}) {
    for (const auto& [id, client] : t.clients) {
      if (client.misses == 0 || ((client.misses & group) == 0) != of_group) continue;
      if (!of_group && std::popcount(client.misses) * 2 > std::popcount(t.nodes)) continue;
      for (const uint32_t table : client.tables) {
        const NodeSet unheard = company.Unheard(table) | client.misses;
        if (!client.is_restricted &&
            (of_group || CanAvoid(t, company, t.tables->at(table), unheard))) {
          company.Heed(table, client.misses);
          if (!of_group && t.tables->at(table).needed > 1) company.KeepSeveral(table);
        } else if (IsAtHome(t, client, group)) {
          company.Doubt(table, client.misses);
        }
      }
    }
  }
  return company;
}

bool LeavesLastCopy(const Topology& t, const ChainCompany& company) {
  for (const auto& [id, table] : *t.tables) {
    for (const Topology::Chain& chain : table.chains) {
      const NodeSet nodes = t.NodesOf(chain), stay = company.Staying(id, nodes);
      if (stay != nodes && std::has_single_bit(stay)) return true;
    }
  }
  return false;
}

Topology SeenFrom(const std::string& host, Topology topology) {
  const NodeSet own = topology.NodesOfHost(host);
  topology.up &= own | ~topology.cuts.From(own);
  return topology;
}

std::map<std::string, std::string> CutOffSites(const State& state, const LiveView& live) {
  const ChainCompany& company = live.company();
  if (company.cuts().empty()) return {};
  const Sites sites(state.records());
  std::map<std::string, NodeSet> up;
  for (const auto& [id, node] : state.nodes()) {
    const std::string site = sites.OfNode(node.id());
    if (node.up() && !site.empty()) up[site] |= OnlyNode(node.id());
  }
  std::map<std::string, std::string> cut_off;
  for (const auto& [site, nodes] : up) {
    const NodeSet missed = company.cuts().From(nodes) & company.group();
    if ((nodes & company.group()) == 0 && missed != 0) {
      cut_off[site] = sites.OfNode(FirstNode(missed));
    }
  }
  return cut_off;
}

}  // namespace storpool::metadata
