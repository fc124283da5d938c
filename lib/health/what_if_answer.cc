// WhatIf: the answer for people, from the outcomes of a loss.
#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/what_if.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::health {
namespace {

using metadata::Copies;
using metadata::NodeSet;
using metadata::Topology;

constexpr size_t kVolumesListedMax = 10'000;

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
  // Copies that arrive meanwhile, or a daemon or link that returns, may favour the other end.
  const Voting voting(view_.metadata);
  const auto is_absent = [](const Voting::Part& part) {
    return (part.is_voter && !part.votes) || part.unreached != 0 ||
           (part.daemon != nullptr && !part.daemon->witness() && !part.may_lead);
  };
  // Of several faults, the one that is noticed first favours its group.
  const bool are_several =
      loss.links.size() > 1 || !loss.hosts.empty() || !TopologyWith(Copies::kCurrent).cuts.empty();
  const bool is_unsettled = (!loss.links.empty() && are_several) ||
                            std::ranges::any_of(voting.parts(), is_absent) || !IsAsNow(after);
  std::set<uint32_t> leaderless;  // clients that would not reach a daemon that may lead
  const Voting left = VotingAfter(loss, voting);
  const std::vector<const Voting::Part*> leaders = left.Leaders();
  const auto leads = [](const Voting::Part* part) { return part->daemon->leads(); };
  if (!loss.links.empty() || std::ranges::none_of(leaders, leads)) {
    for (const Voting::Part* leader : leaders)
      leaderless.insert_range(ClientsMissing(view_, *leader->daemon));
  }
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
    const auto is_leaderless = [&](uint32_t client) { return leaderless.contains(client); };
    if (std::ranges::any_of(outcomes, is_left_out) ||
        std::ranges::any_of(info.clients(), is_leaderless))
      answer.add_cut_off_hosts(name);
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
  if (answer.stop() > 0 && state_.cluster().restoring()) {
    answer.add_causes("until the restore of metadata ends, no chain can go on without a mirror");
  } else if (answer.stop() > 0) {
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

}  // namespace storpool::health
