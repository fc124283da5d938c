#include "lib/health/what_if.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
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

constexpr size_t kVolumesListedMax = 10'000;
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

std::string SummaryOf(const WhatIfAnswer& answer) {
  std::vector<std::string> parts;
  const auto add = [&parts](uint32_t count, const char* what) {
    if (count > 0) parts.push_back(absl::StrCat(count, " would ", what));
  };
  add(answer.lose_data(), "lose data");
  add(answer.stop(), "stop");
  add(answer.writes_wait(), "take no writes");
  return absl::StrCat(
      parts.empty() ? "every volume would be served"
                    : "of the volumes and snapshots, " + absl::StrJoin(parts, ", "),
      !answer.metadata_continues()  ? "; metadata would stop, so nothing could fail over"
      : answer.metadata_has_spare() ? "; metadata would go on, and could fail over again"
                                    : "; metadata would go on, but not survive every further loss");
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
  if (leaders.empty()) return {WithoutMetadata(loss, copies)};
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
  for (const auto& [heard, view] : views) {
    if (hands_over && views.size() > 1 && NodesOf({view.first}) != 0)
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

WhatIf::Effects WhatIf::EffectsOf(const Outcome& outcome) const {
  Effects effects;
  for (const auto& [id, table] : *TopologyWith(Copies::kCurrent).tables) {
    const std::vector<int8_t>& copies = outcome.copies.at(id);
    const int8_t of_table = copies.empty() ? INT8_MAX : std::ranges::min(copies);
    if (std::cmp_greater_equal(of_table, table.needed)) continue;
    for (const Use& use : UsesOf(id)) {
      const int8_t least = metadata::LeastOn(use, copies, of_table);
      if (std::cmp_greater_equal(least, use.needed)) continue;
      const WhatIfAnswer::Effect effect = least > 0    ? WhatIfAnswer::WRITES_WAIT
                                          : least == 0 ? WhatIfAnswer::STOPS
                                                       : WhatIfAnswer::LOSES_DATA;
      effects[use.volume] = std::max(effects[use.volume], effect);
    }
  }
  return effects;
}

void WhatIf::AddVolumes(const Loss& loss, const std::vector<Outcome>& worst,
                        WhatIfAnswer& answer) const {
  Effects effects;
  std::vector<Effects> each;
  for (const Outcome& outcome : worst) {
    for (const auto& [volume, effect] : each.emplace_back(EffectsOf(outcome))) {
      effects[volume] = std::max(effects[volume], effect);
    }
  }
  for (const Volume* volume : LosingLastGoodCopy(loss)) effects[volume] = WhatIfAnswer::LOSES_DATA;
  if (effects.empty()) return;
  // A copy that is out of date can catch up only from a current one.
  const Topology after = After(loss, Copies::kCurrent);
  const NodeSet running = After(loss, Copies::kHoped).up;
  for (Outcome& hoped : OutcomesOf(loss, Copies::kHoped)) {
    for (const auto& [id, table] : *after.tables) {
      for (size_t i = 0; i < table.chains.size(); ++i) {
        const Topology::Chain& chain = table.chains[i];
        const auto left = static_cast<int8_t>(after.CopiesOf(chain, running));
        int8_t& copies = hoped.copies[id][i];
        if (left == 0 && !chain.is_changing) copies = worst.front().copies.at(id)[i];
        // A chain that is cut off as a whole goes on serving the guests beside it.
        if (std::cmp_equal(left, chain.count) && copies == 0) copies = left;
      }
    }
    each.push_back(EffectsOf(hoped));
  }
  Effects now = EffectsOf(OutcomesOf({}, Copies::kCurrent).front());
  std::vector<WhatIfAnswer::OfVolume> list;
  for (const auto& [volume, effect] : effects) {
    WhatIfAnswer::OfVolume& one = list.emplace_back();
    one.set_name(metadata::NameOf(*volume));
    one.set_snapshot(volume->snapshot());
    one.set_effect(effect);
    one.set_already(now[volume] >= effect);
    for (Effects& other : each) one.set_uncertain(one.uncertain() || other[volume] < effect);
    answer.set_writes_wait(answer.writes_wait() + (effect == WhatIfAnswer::WRITES_WAIT));
    answer.set_stop(answer.stop() + (effect == WhatIfAnswer::STOPS));
    answer.set_lose_data(answer.lose_data() + (effect == WhatIfAnswer::LOSES_DATA));
  }
  std::ranges::sort(list, {}, [](const WhatIfAnswer::OfVolume& one) {
    return std::tuple<bool, int, bool, const std::string&>(one.already(), -one.effect(),
                                                           one.snapshot(), one.name());
  });
  list.resize(std::min(list.size(), kVolumesListedMax));
  for (WhatIfAnswer::OfVolume& one : list) *answer.add_volumes() = std::move(one);
}

void WhatIf::AddCutOffHosts(const Loss& loss, const std::vector<Outcome>& outcomes,
                            WhatIfAnswer& answer) const {
  const Topology after = After(loss, Copies::kHoped);
  // Copies that arrive meanwhile, or a daemon that returns, may favour the other end of a link.
  const Voting voting(view_.metadata);
  const auto is_absent = [](const Voting::Part& part) {
    return (part.is_voter && !part.votes) ||
           (part.daemon != nullptr && !part.daemon->witness() && !part.may_lead);
  };
  const bool is_unsettled =
      std::ranges::any_of(voting.parts(), is_absent) ||
      std::ranges::any_of(*after.tables, [this](const auto& table) {
        const auto& current = TopologyWith(Copies::kCurrent).tables->at(table.first).chains;
        return !std::ranges::equal(table.second.chains, current, {}, &Topology::Chain::all,
                                   &Topology::Chain::all);
      });
  for (const auto& [name, info] : hosts_) {
    if (loss.hosts.contains(name) || info.host().witness() || info.clients().empty()) continue;
    const NodeSet own = after.NodesOfHost(name);
    if (info.status() == HostInfo::DOWN && (own & after.up) == 0) continue;
    HostNames beyond;
    for (const auto& [ones, others] : loss.links) {
      if (ones.contains(name)) beyond.insert(others.begin(), others.end());
      if (others.contains(name)) beyond.insert(ones.begin(), ones.end());
    }
    NodeSet misses = after.cuts.From(own) | NodesOf(beyond);
    for (const uint32_t client : info.clients()) {
      if (after.clients.contains(client)) misses |= after.clients.at(client).misses;
    }
    // A host that the leader does not hear cannot report which other links it lacks.
    const bool is_unheard = (own & after.up & ~TopologyWith(Copies::kCurrent).up) != 0;
    const auto is_left_out = [&](const Outcome& outcome) {
      const NodeSet needed =
          answer.metadata_continues() && !is_unsettled ? outcome.needed : after.up;
      return is_unheard || (misses & needed) != 0 || beyond.contains(outcome.leader) ||
             (own & outcome.unheard) != 0;
    };
    if (std::ranges::any_of(outcomes, is_left_out)) answer.add_cut_off_hosts(name);
  }
}

WhatIfAnswer WhatIf::Answer(const Loss& loss) const {
  WhatIfAnswer answer;
  const Voting voting = VotingAfter(loss, Voting(view_.metadata));
  answer.set_metadata_continues(voting.Continues());
  answer.set_metadata_has_spare(std::ranges::all_of(domains_.hosts, [&](const auto& host) {
    return VotingAfter({.hosts = host.second}, voting).Continues();
  }));
  const std::vector<Outcome> outcomes = OutcomesOf(loss, Copies::kCurrent);
  AddVolumes(loss, outcomes, answer);
  AddCutOffHosts(loss, outcomes, answer);
  answer.set_survives(answer.volumes().empty());
  answer.set_summary(SummaryOf(answer));
  const size_t by_damage = LosingLastGoodCopy(loss).size();
  if (answer.lose_data() > by_damage)
    answer.add_causes("all current copies of some data are among the lost");
  if (by_damage > 0) answer.add_causes("some blocks are damaged on all the disks that remain");
  if (answer.stop() > 0) {
    answer.add_causes(answer.metadata_continues()
                          ? "the current copies of some data are on hosts that are down or cut off"
                          : "without metadata, a chain cannot go on without one of its mirrors");
  }
  if (!voting.Continues() && VotingAfter(loss, Voting(view_.metadata), false).Continues()) {
    answer.add_causes(
        "external etcd members may run on the lost hosts: their addresses are no host's");
  }
  if (answer.writes_wait() > 0) answer.add_causes("fewer copies remain than minCopies asks for");
  for (const auto& [id, table] : state_.tables()) {
    const auto is_down = [&](const Outcome& outcome) {
      return std::ranges::any_of(outcome.copies.at(table.id()),
                                 [](int8_t left) { return left <= 0; });
    };
    if (!answer.survives() || !answer.metadata_continues() ||
        std::ranges::none_of(outcomes, is_down))
      continue;
    answer.add_causes(absl::StrCat("chains of ", metadata::NameOfTable(state_, table),
                                   " would be down; no volume lies on them now"));
  }
  return answer;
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
