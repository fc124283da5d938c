#include "lib/health/what_if.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/serving_group.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::health {
namespace {

using metadata::Copies;
using metadata::NodeSet;
using metadata::OnlyNode;
using metadata::Topology;

// Two heartbeats have not come.
constexpr Duration kDoubtedAfter = Duration::Millis(2 * kHeartbeatMs + kHeartbeatMs / 2);
// After that, no heartbeat claims to have heard a node that is dead.
constexpr Duration kReportsOutdatedAfter = Duration::Seconds(3);

FailureDomains DomainsOf(const Hosts& hosts, const Topology& topology) {
  FailureDomains domains;
  for (const auto& [name, nodes] : *topology.hosts) {
    domains.hosts[hosts.contains(name) ? "host " + name : name] = {name};
  }
  for (const auto& [name, info] : hosts) {
    domains.hosts["host " + name] = {name};
    const std::string& site = info.host().site();
    if (!site.empty()) domains.sites["site " + site].insert(name);
    for (const std::string& rack : info.racks()) {
      domains.racks[absl::StrCat("rack ", site, site.empty() ? "" : "/", rack)].insert(name);
    }
  }
  return domains;
}

}  // namespace

bool IsCutOff(const HostsView& view, uint32_t node, Instant now) {
  const metadata::LiveView& live = view.leader.live();
  const metadata::PeerFacts own = live.node(node);
  if (own.stopped || (own.up && now - own.last_heard < kDoubtedAfter)) return false;
  for (const auto& [id, other] : view.leader.state().nodes()) {
    const metadata::PeerFacts facts = live.node(other.id());
    if (facts.up && now - facts.last_heard < kDoubtedAfter &&
        facts.last_heard - own.last_heard >= kReportsOutdatedAfter &&
        (facts.heard_nodes.value_or(0) & OnlyNode(node)) != 0) {
      return true;
    }
  }
  const metadata::State& state = view.leader.state();
  const metadata::Sites sites(state.records());
  const std::string host = metadata::HostOfNode(state, live, node), site = sites.OfNode(node);
  // A site that is silent as a whole shares the fate of its metadata daemon.
  const bool is_site_silent =
      !site.empty() && std::ranges::none_of(state.nodes(), [&](const auto& one) {
        return one.second.up() && sites.OfNode(one.second.id()) == site;
      });
  return std::ranges::any_of(view.metadata.daemons(), [&](const auto& daemon) {
    const bool is_beside =
        daemon.host() == host || (is_site_silent && sites.OfHost(daemon.host()) == site);
    return !host.empty() && is_beside && IsCutFromLeader(view.metadata, daemon);
  });
}

NodeSet NodesMissing(const HostsView& view, const MetadataStatusAnswer::Daemon& daemon) {
  NodeSet nodes = 0;
  if (daemon.leads() || !daemon.runs()) return nodes;
  for (const auto& [id, node] : view.leader.state().nodes()) {
    const metadata::PeerFacts facts = view.leader.live().node(node.id());
    if (facts.up && facts.unreached_daemons.contains(daemon.address()))
      nodes |= OnlyNode(node.id());
  }
  return nodes;
}

std::vector<uint32_t> ClientsMissing(const HostsView& view,
                                     const MetadataStatusAnswer::Daemon& daemon) {
  std::vector<uint32_t> clients;
  if (daemon.leads() || !daemon.runs()) return clients;
  for (const auto& [id, client] : view.leader.state().clients()) {
    const metadata::PeerFacts facts = view.leader.live().client(client.id());
    if (facts.up && facts.unreached_daemons.contains(daemon.address()))
      clients.push_back(client.id());
  }
  return clients;
}

WhatIf::WhatIf(const HostsView& view, const Hosts& hosts, Instant now)
    : view_(view),
      hosts_(hosts),
      state_(view.leader.state()),
      now_(now),
      damage_(DamageOf(view.leader)) {
  domains_ = DomainsOf(hosts, TopologyWith(Copies::kCurrent));
}

const Topology& WhatIf::TopologyWith(Copies copies) const {
  if (const auto known = topologies_.find(copies); known != topologies_.end()) return known->second;
  const metadata::LiveView& live = view_.leader.live();
  Topology& topology = topologies_[copies] = metadata::TopologyOf(state_, live, copies);
  if (copies == Copies::kPlanned) return topology;
  metadata::AddBadLinks(state_, live, now_, topology);
  NodeSet at_leader = 0;
  for (const MetadataStatusAnswer::Daemon& daemon : view_.metadata.daemons()) {
    topology.daemons.push_back(topology.NodesOfHost(HostOfDaemon(view_, daemon)));
    if (daemon.leads()) at_leader = topology.daemons.back();
  }
  for (const auto& [id, node] : state_.nodes()) {
    const metadata::PeerFacts facts = live.node(node.id());
    if (facts.up && now_ - facts.last_heard < kDoubtedAfter) continue;
    if (copies == Copies::kCurrent) {
      topology.up &= ~OnlyNode(node.id());
    } else if (IsCutOff(view_, node.id(), now_)) {  // Another leader may hear it.
      topology.up |= OnlyNode(node.id());
      topology.cuts.Add(OnlyNode(node.id()), at_leader);
    }
  }
  return topology;
}

bool WhatIf::IsAsNow(const Topology& other) const {
  return std::ranges::all_of(*TopologyWith(Copies::kCurrent).tables, [&other](const auto& table) {
    return std::ranges::equal(table.second.chains, other.tables->at(table.first).chains, {},
                              &Topology::Chain::all, &Topology::Chain::all);
  });
}

NodeSet WhatIf::NodesOf(const HostNames& hosts) const {
  NodeSet nodes = 0;
  for (const std::string& host : hosts) nodes |= TopologyWith(Copies::kCurrent).NodesOfHost(host);
  return nodes;
}

Voting WhatIf::VotingAfter(const Loss& loss, Voting voting, bool assumes_worst) const {
  const auto is_on = [this](const HostNames& names) {
    return [this, &names](const Voting::Part& part) {
      if (!part.host.empty()) return names.contains(part.host);
      return std::ranges::any_of(names, [&](const std::string& name) {
        return hosts_.contains(name) &&
               std::ranges::count(hosts_.at(name).addresses(), part.ip) > 0;
      });
    };
  };
  voting.Lose(is_on(loss.hosts));
  if (assumes_worst && !view_.metadata.etcd_is_own()) {
    const auto has_member = [&](const std::string& host) {
      const HostNames one = {host};
      return std::ranges::any_of(voting.parts(), [&](const Voting::Part& part) {
        return part.is_voter && is_on(one)(part);
      });
    };
    int64_t left = std::ranges::count_if(loss.hosts, std::not_fn(has_member));
    voting.Lose([&](const Voting::Part& part) {
      const auto is_there = [&](const auto& host) {
        return std::ranges::count(host.second.addresses(), part.ip) > 0;
      };
      return part.votes && part.host.empty() && std::ranges::none_of(hosts_, is_there) &&
             left-- > 0;
    });
  }
  for (const auto& [ones, others] : loss.links) voting.Cut(is_on(ones), is_on(others));
  return voting;
}

Topology WhatIf::After(const Loss& loss, Copies copies) const {
  Topology topology = TopologyWith(copies);
  const NodeSet lost = loss.nodes | NodesOf(loss.hosts);
  topology.up &= ~lost;
  for (const auto& [id, record] : state_.disks()) {
    const bool is_lost =
        (lost & OnlyNode(record.disk().node())) != 0 || loss.disks.contains(record.disk().id());
    if (is_lost && id <= kDiskIdMax) topology.lost_disks.set(id);
  }
  std::erase_if(topology.clients,
                [&loss](const auto& client) { return loss.hosts.contains(client.second.host); });
  for (const auto& [ones, others] : loss.links) {
    topology.cuts.Add(NodesOf(ones), NodesOf(others));
    for (const auto& [id, client] : topology.clients) {
      if (ones.contains(client.host)) metadata::AddMisses(state_, id, NodesOf(others), topology);
      if (others.contains(client.host)) metadata::AddMisses(state_, id, NodesOf(ones), topology);
    }
  }
  return topology;
}

// No member can leave, so a chain serves only if nothing happens to it. At best, it does not need
// the link that is cut.
WhatIf::Outcome WhatIf::WithoutMetadata(const Loss& loss, Copies copies) const {
  const Topology t = After(loss, Copies::kCurrent);
  Outcome outcome;
  for (const auto& [id, table] : *t.tables) {
    std::vector<int8_t>& left = outcome.copies[id];
    for (const Topology::Chain& chain : table.chains) {
      const bool is_whole = t.CopiesOf(chain, t.up) == chain.count;
      const bool is_sure = !chain.is_changing && (t.cuts.From(chain.all) & chain.all) == 0;
      const bool serves = is_whole && (is_sure || copies == Copies::kHoped);
      const bool is_lost = chain.count > 0 && t.CopiesOf(chain, t.nodes) == 0;
      left.push_back(is_lost ? Outcome::kDataLost : static_cast<int8_t>(serves ? chain.count : 0));
    }
  }
  return outcome;
}

std::vector<WhatIf::Outcome> WhatIf::OutcomesOf(const Loss& loss, Copies copies) const {
  const Voting voting = VotingAfter(loss, Voting(view_.metadata), copies != Copies::kHoped);
  std::vector<const Voting::Part*> leaders = voting.Leaders();
  if (leaders.empty() || state_.cluster().restoring()) return {WithoutMetadata(loss, copies)};
  const bool hands_over = state_.cluster_level() >= model::kHandoverLevel;
  const auto leads = [](const Voting::Part* part) { return part->daemon->leads(); };
  const bool is_nothing =
      loss.disks.empty() && loss.nodes == 0 && loss.hosts.empty() && loss.links.empty();
  if ((!hands_over || is_nothing) && std::ranges::any_of(leaders, leads))
    std::erase_if(leaders, std::not_fn(leads));
  const Topology after = After(loss, copies);
  std::map<NodeSet, std::pair<std::string, Topology>> views;  // by whom the leader hears
  std::pair<int64_t, int64_t> best(INT64_MIN, 0);             // that a leader would hand over for
  for (const Voting::Part* leader : leaders) {
    const std::string host = HostOfDaemon(view_, *leader->daemon);
    Topology seen = metadata::SeenFrom(host, after);
    for (const auto& [ones, others] : loss.links) {
      if (ones.contains(host)) seen.up &= ~NodesOf(others);
      if (others.contains(host)) seen.up &= ~NodesOf(ones);
    }
    const NodeSet missing = NodesMissing(view_, *leader->daemon);
    seen.up &= ~missing;
    const NodeSet heard = seen.up;
    views.try_emplace(heard, host, std::move(seen));
  }
  // Copies that come or go until the leader compares may make another one the best.
  const bool may_compare = hands_over && views.size() > 1 &&
                           (loss.links.empty() || IsAsNow(TopologyWith(Copies::kPlanned)));
  for (const auto& [heard, view] : views) {
    if (may_compare && NodesOf({view.first}) != 0)
      best = std::max(best, metadata::BestGroup(view.second).rank.served());
  }
  std::vector<Outcome> outcomes;
  for (const auto& [heard, view] : views) {
    const Topology& t = view.second;
    if (views.size() > 1 && metadata::BestGroup(t).rank.served() < best) continue;
    const metadata::ChainCompany company = metadata::CompanyOf(t);
    Outcome& outcome = outcomes.emplace_back();
    outcome.needed = company.group() != 0 ? company.group() : t.up;
    outcome.leader = view.first;
    outcome.unheard = after.up & ~heard;
    for (const auto& [id, table] : *t.tables) {
      std::vector<int8_t>& left = outcome.copies[id];
      left.reserve(table.chains.size());
      for (const Topology::Chain& chain : table.chains) {
        const NodeSet stay = company.all_well() ? t.up : company.Staying(id, t.NodesOf(chain));
        const uint32_t count = t.CopiesOf(chain, stay);
        if ((stay & company.group()) == 0 && table.lineages > 0) outcome.needed |= stay;
        const bool is_lost = count == 0 && chain.count > 0 && t.CopiesOf(chain, t.nodes) == 0;
        left.push_back(is_lost ? Outcome::kDataLost : static_cast<int8_t>(count));
      }
    }
  }
  return outcomes;
}

bool WhatIf::IsAffected(const Outcome& outcome, int spare) const {
  const bool has_data = !state_.records().lines_on.empty();
  for (const auto& [id, table] : *TopologyWith(Copies::kCurrent).tables) {
    const std::vector<int8_t>& copies = outcome.copies.at(id);
    const int8_t least = copies.empty() ? INT8_MAX : std::ranges::min(copies);
    if (std::cmp_greater_equal(least - spare, table.needed)) continue;
    const auto lacks = [&](const Use& use) {
      return std::cmp_less(metadata::LeastOn(use, copies, least) - spare, use.needed);
    };
    if (!has_data || std::ranges::any_of(UsesOf(id), lacks)) return true;
  }
  return false;
}

std::set<const Volume*> WhatIf::LosingLastGoodCopy(const Loss& loss) const {
  std::set<const Volume*> volumes;
  if (damage_.empty()) return volumes;
  const Topology after = After(loss, Copies::kCurrent);
  std::vector<const Volume*> snapshots;
  for (const auto& [volume, others] : damage_) {
    const auto is_lost = [&after](uint32_t disk) { return after.lost_disks.test(disk); };
    if (!std::ranges::all_of(others, is_lost) || !volumes.insert(volume).second) continue;
    if (volume->snapshot()) snapshots.push_back(volume);
  }
  // Their descendants read the block, unless they have overwritten it.
  for (const Volume* snapshot : snapshots) {
    for (const Use& use : UsesOf(state_.FindLine(snapshot->lineage())->table())) {
      if (metadata::IsAncestor(state_.records(), *snapshot, *use.volume))
        volumes.insert(use.volume);
    }
  }
  return volumes;
}

bool WhatIf::Survives(const Loss& loss) const {
  return VotingAfter(loss, Voting(view_.metadata)).Continues() &&
         LosingLastGoodCopy(loss).empty() &&
         std::ranges::none_of(OutcomesOf(loss, Copies::kCurrent),
                              [this](const Outcome& outcome) { return IsAffected(outcome, 0); });
}

bool WhatIf::SurvivesAnyDisk() const {
  const auto has_one_good_copy = [](const auto& block) { return block.second.size() == 1; };
  return Voting(view_.metadata).Continues() && std::ranges::none_of(damage_, has_one_good_copy) &&
         std::ranges::none_of(OutcomesOf({}, Copies::kCurrent),
                              [this](const Outcome& outcome) { return IsAffected(outcome, 1); });
}

WhatIf::Exposure WhatIf::ExposureOf(uint32_t table, Copies copies,
                                    const std::map<std::string, NodeSet>& domains,
                                    uint32_t least) const {
  const Topology& t = TopologyWith(copies);
  const Topology::Table& known = t.tables->at(table);
  Exposure exposure;
  for (uint32_t i = 0; i < known.chains.size(); ++i) {
    const Topology::Chain& chain = known.chains[i];
    bool is_exposed = false;
    for (const auto& [name, nodes] : domains) {
      if (chain.count < known.replication) break;
      if ((chain.all & nodes) == 0 || t.CopiesOf(chain, ~nodes) >= least) continue;
      exposure.domains.insert(name);
      is_exposed = true;
    }
    if (is_exposed) exposure.chains.push_back(table << 16 | i);
  }
  return exposure;
}

std::set<uint64_t> WhatIf::VolumesOn(uint32_t table, const std::vector<uint32_t>& chains) const {
  std::set<uint64_t> volumes;
  if (chains.empty()) return volumes;
  std::vector<int8_t> marks(state_.FindTable(table)->chains(), 1);
  for (const uint32_t chain : chains) marks[chain & 0xffff] = 0;
  for (const Use& use : UsesOf(table)) {
    if (!use.volume->snapshot() && !use.volume->deleted() && metadata::LeastOn(use, marks, 0) == 0)
      volumes.insert(use.volume->id());
  }
  return volumes;
}

}  // namespace storpool::health
