#include "lib/metadata/leader/live/topology.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/automatic_policy.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {
namespace {

void AddCopy(const Disk& disk, Topology::Chain& chain) {
  if (chain.count == chain.disks.size() || disk.id() > kDiskIdMax || disk.node() > kNodeIdMax ||
      std::count(chain.disks.begin(), chain.disks.begin() + chain.count, disk.id()) > 0) {
    return;
  }
  chain.disks[chain.count] = static_cast<uint16_t>(disk.id());
  chain.nodes[chain.count++] = static_cast<uint8_t>(disk.node());
  chain.all |= OnlyNode(disk.node());
}

bool IsServingIn(const ChainConfig& config, uint32_t disk) {
  const ChainMember* member = FindMember(config, disk);
  return member != nullptr && member->role() == CHAIN_ROLE_SERVING;
}

bool ReturnsWithNode(const State& state, const Disk& disk) {
  const Node* node = state.FindNode(disk.node());
  return node != nullptr && !node->up() && disk.state() == Disk::DOWN;
}

Topology::Chain CopiesOfChain(const State& state, const LiveView& live, const ChainRecord& record,
                              Copies copies) {
  Topology::Chain chain;
  const ChainConfig &opened = LastOpened(record), &named = record.config().named();
  chain.is_changing = !named.opened();
  if (copies == Copies::kPlanned || opened.members().empty()) {
    for (const uint32_t id : record.desired()) {
      if (const DiskRecord* disk = state.FindDisk(id)) AddCopy(disk->disk(), chain);
    }
    return chain;
  }
  for (const ChainMember& member : opened.members()) {
    const DiskRecord* disk = state.FindDisk(member.disk());
    if (disk == nullptr || member.role() != CHAIN_ROLE_SERVING) continue;
    if (copies == Copies::kCurrent && !named.opened() && !IsServingIn(named, member.disk())) {
      continue;
    }
    const bool returns =
        ReturnsWithNode(state, disk->disk()) && disk->disk().store() == member.store();
    if (returns || StateOfMirror(state, &live, record, member) == MirrorState::kIntact) {
      AddCopy(disk->disk(), chain);
    }
  }
  for (const ChainMember& member : named.members()) {
    chain.is_changing = chain.is_changing || member.role() == CHAIN_ROLE_SYNCING;
    const DiskRecord* disk = copies == Copies::kHoped ? state.FindDisk(member.disk()) : nullptr;
    if (disk != nullptr &&
        (disk->disk().state() == Disk::UP || ReturnsWithNode(state, disk->disk()))) {
      AddCopy(disk->disk(), chain);
    }
  }
  for (const uint32_t id : record.desired()) {
    const DiskRecord* disk = copies == Copies::kHoped ? state.FindDisk(id) : nullptr;
    if (disk != nullptr && disk->disk().state() == Disk::UP) AddCopy(disk->disk(), chain);
  }
  return chain;
}

// The minCopies that the automatic policy is about to give the default template, or 0. It does so
// also if a loss has happened that is not noticed yet.
uint32_t ComingMinCopies(const State& state) {
  const std::optional<AdvancePolicy> step = NextPolicyStep(state.records());
  return step ? step->min_copies() : 0;
}

std::map<uint32_t, Topology::Table> TablesOf(const State& state, const LiveView& live,
                                             Copies copies) {
  std::map<uint32_t, Topology::Table> tables;
  std::map<uint32_t, uint32_t> min_copies = MinCopiesOfTables(state);
  if (const uint32_t coming = ComingMinCopies(state)) {
    const uint32_t id = state.cluster().automatic().default_template();
    uint32_t& copies_needed = min_copies[state.records().templates.Find(id)->table()];
    copies_needed = std::max(copies_needed, coming);
  }
  for (const auto& [id, known] : state.tables()) {
    const auto lineages = state.records().lines_on.find(known.id());
    tables[known.id()] = {
        .id = known.id(),
        .replication = known.replication(),
        .needed = std::max(min_copies[known.id()], 1u),
        .lineages = lineages == state.records().lines_on.end() ? 0 : lineages->second,
        .chains = {}};
  }
  for (const auto& [raw, record] : state.chains()) {
    tables[static_cast<uint32_t>(raw >> 16)].chains.push_back(
        CopiesOfChain(state, live, record, copies));
  }
  return tables;
}

}  // namespace

uint32_t Topology::CopiesOf(const Chain& chain, NodeSet among) const {
  uint32_t copies = 0;
  for (size_t i = 0; i < chain.count; ++i) {
    copies += (among & OnlyNode(chain.nodes[i])) != 0 && !lost_disks[chain.disks[i]];
  }
  return copies;
}

NodeSet Topology::NodesOf(const Chain& chain) const {
  NodeSet with_copies = 0;
  for (size_t i = 0; i < chain.count; ++i) {
    if (!lost_disks[chain.disks[i]]) with_copies |= OnlyNode(chain.nodes[i]);
  }
  return with_copies & up;
}

NodeSet Topology::NodesOfHost(const std::string& host) const {
  const auto found = hosts->find(host);
  return found == hosts->end() ? 0 : found->second;
}

const std::vector<Topology::Use>& Topology::UsesOf(uint32_t table) const {
  auto& known = *uses;
  if (known) return (*known)[table];
  std::map<uint32_t, std::vector<Use>>& all = known.emplace();
  if (state == nullptr) return all[table];
  const uint32_t coming = ComingMinCopies(*state);
  for (const auto& [id, volume] : state->volumes()) {
    if (volume.deleted() && !volume.has_trash()) continue;
    const uint64_t chunks = (volume.size_bytes() + kChunkBytes - 1) / kChunkBytes;
    for (const uint64_t lineage : LineagesRead(state->records(), volume)) {
      const storpool::Table& on = *state->FindTable(state->FindLine(lineage)->table());
      const bool is_written =
          lineage == volume.lineage() && !volume.deleted() && !volume.snapshot();
      uint32_t min_copies = is_written ? MinCopiesOf(state->records(), volume) : 0;
      if (is_written && volume.template_id() == state->cluster().automatic().default_template())
        min_copies = std::max(min_copies, std::min(coming, on.replication()));
      all[on.id()].push_back({&volume, FirstChainOf(lineage, on.chains()),
                              static_cast<uint32_t>(std::min<uint64_t>(chunks, on.chains())),
                              std::max(min_copies, 1u)});
    }
  }
  return all[table];
}

int8_t LeastOn(const Topology::Use& use, const std::vector<int8_t>& values, int8_t of_table) {
  if (use.chains >= values.size()) return of_table;
  int8_t least = INT8_MAX;
  for (uint32_t i = 0; i < use.chains && least > of_table; ++i) {
    least = std::min(least, values[(use.first + i) % values.size()]);
  }
  return least;
}

Topology TopologyOf(const State& state, const LiveView& live, Copies copies) {
  Topology topology;
  topology.tables =
      std::make_shared<std::map<uint32_t, Topology::Table>>(TablesOf(state, live, copies));
  topology.state = &state;
  topology.former_group = live.company().group();
  const Sites sites(state.records());
  std::map<std::string, NodeSet> hosts, by_site;
  for (const auto& [id, node] : state.nodes()) {
    const NodeSet own = OnlyNode(node.id());
    const std::string host = node.host().empty() ? live.node(node.id()).host : node.host();
    hosts[host.empty() ? absl::StrCat("node ", id) : host] |= own;
    if (const std::string site = sites.OfNode(node.id()); !site.empty()) by_site[site] |= own;
    topology.nodes |= own;
    if (node.up() || copies == Copies::kPlanned) topology.up |= own;
  }
  topology.hosts = std::make_shared<std::map<std::string, NodeSet>>(std::move(hosts));
  for (const auto& [site, nodes] : by_site) topology.sites.push_back(nodes);
  for (const auto& [key, volume] : state.attachments_by_client()) {
    const auto id = static_cast<uint32_t>(key);
    Topology::Client& client = topology.clients[id];
    if (client.attachments++ > 0) continue;
    const ClientRecord* known = state.FindClient(id);
    client.host = known == nullptr || known->host().empty() ? live.client(id).host : known->host();
    client.is_restricted = live.client(id).is_restricted;
    client.home = topology.NodesOfHost(client.host);
    if (client.home == 0) client.home = by_site[sites.OfHost(client.host)];
  }
  return topology;
}

void AddMisses(const State& state, uint32_t client, NodeSet nodes, Topology& topology) {
  const auto found = topology.clients.find(client);
  if (found == topology.clients.end() || nodes == 0) return;
  found->second.misses |= nodes;
  if (!found->second.tables.empty()) return;
  std::set<uint32_t> tables;  // A clone reads from the tables of its parents, too.
  const auto& all = state.attachments_by_client();
  for (auto it = all.lower_bound({client, 0}); it != all.end() && it->first == client; ++it) {
    const Volume* volume = state.FindVolume(it->second);
    if (volume == nullptr) continue;
    for (const uint32_t table : TablesRead(state.records(), *volume)) tables.insert(table);
  }
  found->second.tables.assign(tables.begin(), tables.end());
}

void AddBadLinks(const State& state, const LiveView& live, Instant until, Topology& topology) {
  for (const NodePair& ends : live.bad_links().nodes()) {
    if (live.bad_links().BadSince(ends) > until) continue;
    topology.cuts.Add(OnlyNode(ends.first), OnlyNode(ends.second));
  }
  for (const BadLinks* links : {&live.bad_links(), &live.doubted_links()}) {
    for (const auto& [client, nodes] : links->clients()) {
      for (const uint32_t node : nodes) {
        const bool counts =
            links == &live.doubted_links() || links->BadSince(client, node) <= until;
        if (counts) AddMisses(state, client, OnlyNode(node), topology);
      }
    }
  }
}

}  // namespace storpool::metadata
